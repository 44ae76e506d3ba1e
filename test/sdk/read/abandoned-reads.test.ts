/**
 * A read that ends early, in any way, releases its share of the client's read budget at once. A read without budget
 * uses small parts, so the number of requests per chunk shows whether budget is free.
 */

import { Readable } from 'node:stream'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { GetOptions, Store } from '../../../src/sdk/api/types.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { turn, turns } from '../../support/turns.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'
import type { FakeStorage } from '../fakes/storage.ts'

const MiB = 1024 * 1024
const chunkBytes: number = 8 * MiB
/** Each holds two chunks of the budget of 64 MiB when it has given its first piece. */
const readers = 5

describe('an abandoned read', () => {
  let clock: ManualClock
  let cluster: FakeCluster
  let store: Store
  let node: FakeStorage

  beforeEach(async () => {
    clock = new ManualClock()
    cluster = await createFakeCluster(1, clock)
    node = cluster.storage[0] as FakeStorage
    store = createClient(cluster.env, { meta: ['meta:7400'], sessions: false, chunkBytes })
    await store.put('photos', 'big', new Uint8Array(2 * chunkBytes), { replicas: 1 })
  })

  afterEach(() => store.close())

  type Stream = AsyncGenerator<Uint8Array, void, void>

  /** Streams that have delivered their first piece and are not read further. */
  async function begin(options: GetOptions = {}): Promise<Stream[]> {
    const begun: Stream[] = []
    for (let i = 0; i < readers; i++) {
      const stream = (await store.get('photos', 'big', options)).stream()
      await stream.next()
      begun.push(stream)
    }
    return begun
  }

  /** Requests that another reader needs for its first chunk: one when there is budget for it. */
  async function requests(): Promise<number> {
    const stream = (await store.get('photos', 'big', { range: [0, chunkBytes - 1] })).stream()
    const before = node.gets
    let bytes = 0
    for await (const piece of stream) bytes += piece.length
    expect(bytes).to.equal(chunkBytes)
    return node.gets - before
  }

  it('releases its budget when the caller leaves the loop', async () => {
    const streams = await begin()
    expect(await requests()).to.be.above(1)
    for (const stream of streams) for await (const _ of stream) break
    expect(await requests()).to.equal(1)
  })

  it('releases it on abort or timeout, even if nobody reads on', async () => {
    const given = new AbortController()
    const aborted = await begin({ signal: given.signal })
    given.abort()
    expect(await requests()).to.equal(1)
    const late = await begin({ timeoutMs: 1000 })
    clock.advance(1000)
    expect(await requests()).to.equal(1)
    for (const stream of [...aborted, ...late]) {
      const failure: unknown = await stream.next().catch((error: unknown) => error)
      expect(failure).to.be.instanceOf(StoreError)
    }
  })

  it('releases it when a Node.js stream that wraps it is destroyed', async () => {
    const streams = await Promise.all(
      Array.from({ length: readers }, async () => Readable.from((await store.get('photos', 'big')).stream())),
    )
    for (const stream of streams) await new Promise((resolve) => stream.once('readable', resolve))
    for (const stream of streams) stream.destroy()
    await turn()
    expect(await requests()).to.equal(1)
  })

  it('releases it when it is dropped half read', async () => {
    setFlagsFromString('--expose-gc')
    const collect = runInNewContext('gc') as () => void
    await begin()
    let needed = 2
    for (let tries = 0; needed > 1 && tries < 20; tries++) {
      collect()
      await turn()
      needed = await requests()
    }
    expect(needed).to.equal(1)
  })

  it('ends at once while waiting for a silent node, and the pending read sees the end', async () => {
    node.onGetFrame = () => 'hang'
    const stream = (await store.get('photos', 'big')).stream()
    const waiting = stream.next()
    await turns(10)
    // Time stands still: nothing else would end it.
    await stream.return()
    expect(await waiting).to.deep.equal({ done: true, value: undefined })
  })
})
