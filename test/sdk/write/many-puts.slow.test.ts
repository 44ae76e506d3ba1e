/** Thousands of concurrent puts: a few are active, the rest wait cheaply, and each has its own outcome. */

import { expect } from 'chai'
import { isStoreError } from '../../../src/model/errors.ts'
import { limits } from '../../../src/model/limits.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { Body, Store } from '../../../src/sdk/api/types.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'
import { turn } from '../../support/turns.ts'

const body = new Uint8Array(100).fill(7)

describe('thousands of puts at once', () => {
  let cluster: FakeCluster
  let store: Store

  beforeEach(async () => {
    cluster = await createFakeCluster(1, 1)
    store = createClient(cluster.env, { meta: ['meta:7400'], retryMs: 5000, chunkBytes: limits.blockBytes })
  })

  afterEach(() => store.close())

  it('are all stored, even those that wait long', async () => {
    const puts = Array.from({ length: 3000 }, (_, i) => store.put('photos', `${i}`, body, { replicas: 1 }))
    const results = await Promise.all(puts)
    expect(results.every(({ durable }) => durable === 1)).to.equal(true)
    expect(cluster.meta.objects.size).to.equal(3000)
  })

  it('can be cancelled while queued, and free their slot', async () => {
    const [node] = cluster.storage
    if (node === undefined) throw new Error('no node')
    node.onPut = () => 'hang'
    const given = new AbortController()
    const options = { replicas: 1, signal: given.signal }
    const puts = Array.from({ length: 3000 }, (_, i) => store.put('photos', `${i}`, body, options))
    const codes = Promise.all(
      puts.map((put) =>
        put.then(
          () => 'done',
          (error: unknown) => (isStoreError(error) ? `${error.code}/${error.outcome}` : String(error)),
        ),
      ),
    )
    given.abort()
    expect([...new Set(await codes)]).to.deep.equal(['CANCELLED/definite'])
    node.onPut = () => 'store'
    expect((await store.put('photos', 'after', body, { replicas: 1 })).durable).to.equal(1)
  })

  it('allocate nothing while queued', async () => {
    const [node] = cluster.storage
    if (node === undefined) throw new Error('no node')
    node.onPut = () => 'hang'
    const { hasher } = cluster.env
    let hashed = 0
    const sumInto: typeof hasher.sumInto = (bytes, out, at) => {
      if (bytes.length === body.length) hashed++
      hasher.sumInto(bytes, out, at)
    }
    const client = createClient({ ...cluster.env, hasher: { sumInto } }, { meta: ['meta:7400'] })
    const given = new AbortController()
    const options = { replicas: 1, signal: given.signal }
    const puts = Array.from({ length: 10_000 }, (_, i) => client.put('photos', `${i}`, body, options))
    const codes = Promise.all(puts.map((put) => put.catch((error: unknown) => isStoreError(error) && error.code)))
    while (node.putsOpen.size === 0) await turn()
    given.abort()
    expect([...new Set(await codes)]).to.deep.equal(['CANCELLED'])
    expect(hashed).to.be.within(1, 1024)
    await client.close()
  })

  it('do not block a put from a stream, which others may depend on', async () => {
    const [node] = cluster.storage
    if (node === undefined) throw new Error('no node')
    let release: () => void = () => undefined
    const open = new Promise<void>((resolve) => {
      release = resolve
    })
    async function* slow(): AsyncGenerator<Uint8Array> {
      await open
      yield body
    }
    const streams = Array.from({ length: 1100 }, (_, i) => store.put('photos', `s${i}`, slow(), { replicas: 1 }))
    await store.put('photos', 'memory', body, { replicas: 1 })
    release()
    await Promise.all(streams)
    expect(cluster.meta.objects.size).to.equal(1101)
  })
})

describe('a commit of several objects', () => {
  const chunkBytes = limits.blockBytes
  const half = new Uint8Array(300 * chunkBytes)
  let cluster: FakeCluster
  let store: Store

  beforeEach(async () => {
    cluster = await createFakeCluster(1, 1)
    store = createClient(cluster.env, { meta: ['meta:7400'], chunkBytes })
  })

  afterEach(() => store.close())

  async function refusal(bodies: readonly Body[]): Promise<string> {
    const puts = bodies.map((one, i) => ({ put: { bucket: 'photos', key: `${i}`, body: one, replicas: 1 } }))
    try {
      await store.commit(puts)
      return 'done'
    } catch (error) {
      return isStoreError(error) ? `${error.code}/${error.outcome}` : String(error)
    }
  }

  it('with too many chunks together is refused before anything is stored', async () => {
    expect(await refusal([half, half])).to.equal('INVALID_ARGUMENT/definite')
    expect(cluster.storage[0]?.puts).to.equal(0)
  })

  it('is refused at the first chunk over the limit when sizes are unknown', async () => {
    let given = 0
    async function* endless(): AsyncGenerator<Uint8Array> {
      for (; given < 1000; given++) yield half.subarray(0, chunkBytes)
    }
    expect(await refusal([half, endless()])).to.equal('INVALID_ARGUMENT/definite')
    expect(given).to.be.lessThan(220)
  })

  it('may have as many as one page holds', async () => {
    expect(await refusal([half, half.subarray(0, 212 * chunkBytes)])).to.equal('done')
  })
})
