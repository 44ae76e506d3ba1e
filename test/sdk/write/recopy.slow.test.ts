/** Acknowledgements that are lost before the commit, with a body that cannot be read again. */

import { randomBytes } from 'node:crypto'
import { expect } from 'chai'
import { limits } from '../../../src/model/limits.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'
import type { FakeStorage } from '../fakes/storage.ts'
import { turns, turnsUntil } from '../../support/turns.ts'
import { failureOf } from '../../support/outcomes.ts'

describe('sdk: replicas lost before the commit', () => {
  const chunkBytes = limits.blockBytes
  let cluster: FakeCluster
  let store: Store

  beforeEach(async () => {
    cluster = await createFakeCluster(4)
    cluster.meta.preferred = [1, 2, 3, 4]
    store = createClient(cluster.env, { meta: ['meta:7400'], chunkBytes, retryMs: 5000 })
  })

  afterEach(() => store.close())

  function first(): FakeStorage {
    const [node] = cluster.storage
    if (node === undefined) throw new Error('no node')
    return node
  }

  /** A stream of three chunks that calls `between` when the first two are stored on three disks. */
  async function* stream(bytes: Uint8Array, between: () => void): AsyncGenerator<Uint8Array> {
    yield bytes.subarray(0, 2 * chunkBytes)
    await turnsUntil(() => cluster.storage.slice(0, 3).every((node) => node.chunks.size >= 2))
    await turns(20)
    between()
    yield bytes.subarray(2 * chunkBytes)
  }

  it("copies a stream's chunks to other disks when a node dies in mid-put, so that write all holds", async () => {
    const bytes = randomBytes(3 * chunkBytes)
    const body = stream(bytes, () => first().kill())
    const result = await store.put('photos', 'cat', body, { write: 'all' })
    expect(result.size).to.equal(bytes.length)
    const chunks = cluster.meta.commitRequests.at(-1)?.operations[0]?.put?.chunks ?? []
    expect(chunks).to.have.lengthOf(3)
    for (const { replicas } of chunks) {
      expect(replicas.map(({ disk }) => disk)).to.include.members([2, 3, 4])
    }
    const read = await (await store.get('photos', 'cat')).bytes()
    expect(Buffer.compare(read, bytes)).to.equal(0)
  })

  for (const knowsGenerations of [true, false]) {
    it(`finds lost replicas with ${knowsGenerations ? 'DiskGenerations alone' : 'Status on an older cluster'}`, async () => {
      cluster.meta.knowsGenerations = knowsGenerations
      const body = stream(randomBytes(3 * chunkBytes), () => first().kill())
      await store.put('photos', 'cat', body, { write: 'all' })
      const [chunk] = cluster.meta.commitRequests.at(-1)?.operations[0]?.put?.chunks ?? []
      expect(chunk?.replicas.map(({ disk }) => disk)).to.include.members([2, 3, 4])
      expect(cluster.meta.calls.includes('status')).to.equal(!knowsGenerations)
    })
  }

  it('gets a new acknowledgement from a disk that returned with a new generation, when there is no other', async () => {
    await store.close()
    cluster = await createFakeCluster(3)
    store = createClient(cluster.env, { meta: ['meta:7400'], chunkBytes, retryMs: 5000 })
    const body = stream(randomBytes(3 * chunkBytes), () => {
      first().generation = 2
    })
    await store.put('photos', 'cat', body, { write: 'all' })
    const chunks = cluster.meta.commitRequests.at(-1)?.operations[0]?.put?.chunks ?? []
    for (const { replicas } of chunks) {
      expect(replicas.find(({ disk }) => disk === 1)?.generation).to.equal(2)
      expect(replicas).to.have.lengthOf(3)
    }
  })

  it('names no more disks than wanted when every acknowledgement was lost', async () => {
    await store.close()
    cluster = await createFakeCluster(10)
    store = createClient(cluster.env, { meta: ['meta:7400'], chunkBytes, retryMs: 5000 })
    const body = stream(randomBytes(3 * chunkBytes), () => {
      for (const node of cluster.storage.slice(0, 5)) node.generation = 2
      cluster.meta.preferred = [6, 7, 8, 9, 10, 1, 2, 3, 4, 5]
    })
    await store.put('photos', 'cat', body, { replicas: 5, write: 'all' })
    const chunks = cluster.meta.commitRequests.at(-1)?.operations[0]?.put?.chunks ?? []
    expect(chunks.map(({ replicas }) => replicas.length)).to.deep.equal([5, 5, 5])
  })

  it('takes the time that it needs when every node was restarted during a long upload', async () => {
    const chunks = 60
    async function* body(): AsyncGenerator<Uint8Array> {
      yield randomBytes(chunks * chunkBytes)
      await turnsUntil(() => cluster.storage.slice(0, 3).every((node) => node.chunks.size >= chunks))
      for (const node of cluster.storage) {
        node.generation = 2
        node.delayMs = () => 400
      }
    }
    expect((await store.put('photos', 'cat', body())).chunks).to.equal(chunks)
  })

  describe('of pages that were staged', () => {
    const chunks = limits.pageChunksMax + 2

    async function* body(bytes: Uint8Array, between: () => void): AsyncGenerator<Uint8Array> {
      yield bytes.subarray(0, -chunkBytes)
      await turnsUntil(() => cluster.storage.slice(0, 2).every((node) => node.chunks.size === chunks - 1))
      await turns(20)
      between()
      yield bytes.subarray(-chunkBytes)
    }

    it('stores their chunks again from the remaining replicas, so that write all holds', async () => {
      const bytes = randomBytes(chunks * chunkBytes)
      await store.put(
        'photos',
        'cat',
        body(bytes, () => first().kill()),
        { write: 'all' },
      )
      const [staged] = [...cluster.meta.pages.values()]
      expect(staged?.map((page) => page.length)).to.deep.equal([limits.pageChunksMax, 2])
      for (const { replicas } of staged?.flat() ?? []) {
        expect(replicas.map(({ disk }) => disk)).to.have.members([2, 3, 4])
      }
      const read = await (await store.get('photos', 'cat')).bytes()
      expect(Buffer.compare(read, bytes)).to.equal(0)
    })

    it('fails definitely, and soon, when a chunk has no replica left', async () => {
      cluster.meta.before = (request) => {
        if (request.commit) for (const node of cluster.storage.slice(0, 2)) node.kill()
        return undefined
      }
      const stream = body(randomBytes(chunks * chunkBytes), () => undefined)
      const failure = await failureOf(store.put('photos', 'cat', stream, { replicas: 2, write: 'all' }))
      expect([failure.code, failure.outcome]).to.deep.equal(['FENCED', 'definite'])
      const stagings = cluster.meta.calls.filter((kind) => kind === 'stagePage')
      expect(stagings, 'no page is staged again in vain').to.have.lengthOf(2)
      expect(cluster.meta.objects.size).to.equal(0)
    })
  })

  it('refuses definitely, with what to do, when too few nodes are left', async () => {
    const body = stream(randomBytes(2 * chunkBytes), () => {
      for (const node of cluster.storage.slice(0, 2)) node.kill()
    })
    const failure = await failureOf(store.put('photos', 'cat', body, { write: 'all' }))
    expect(failure.code).to.equal('FENCED')
    expect(failure.outcome).to.equal('definite')
    expect(cluster.meta.objects.size).to.equal(0)
  })

  it('stores a chunk of its own again when a disk that acknowledged it is fenced', async () => {
    cluster.meta.before = (request) => {
      if (request.commitChunks && first().generation === 1) first().generation = 2
      return undefined
    }
    const id = Number.parseInt(await store.chunks.put(randomBytes(10), { write: 'all' }), 16)
    expect(cluster.storage.filter((node) => node.chunks.has(id))).to.have.lengthOf(3)
    expect(cluster.meta.calls.filter((kind) => kind === 'commitChunks')).to.have.lengthOf(2)
  })

  it('reports a definite outcome for a body that throws and for an abort before the commit', async () => {
    async function* throwing(): AsyncGenerator<Uint8Array> {
      yield randomBytes(10)
      throw new Error('the disk of the caller broke')
    }
    const thrown = await failureOf(store.put('photos', 'cat', throwing()))
    expect(thrown.message).to.include('the disk of the caller broke')
    expect(thrown.outcome).to.equal('definite')
    const controller = new AbortController()
    const { signal } = controller
    const aborting = stream(randomBytes(3 * chunkBytes), () => controller.abort())
    const aborted = await failureOf(store.put('photos', 'cat', aborting, { signal }))
    expect(aborted.code).to.equal('CANCELLED')
    expect(aborted.outcome).to.equal('definite')
  })

  it('reports an unknown outcome when commit replies are lost until the timeout', async () => {
    cluster.meta.before = (request) => (request.commit ? 'hang' : undefined)
    const failure = await failureOf(store.put('photos', 'cat', randomBytes(10), { timeoutMs: 4000 }))
    expect(failure.outcome).to.equal('unknown')
  })

  it('names the nodes that did not answer a read within its time, and why', async () => {
    await store.put('photos', 'cat', randomBytes(10), { replicas: 2, write: 'all' })
    for (const node of cluster.storage) node.kill()
    const reading = (await store.get('photos', 'cat', { timeoutMs: 1500 })).bytes()
    const failure = await failureOf(reading)
    expect(failure.code).to.equal('UNAVAILABLE')
    expect(failure.message).to.match(/no node with a replica responds/)
    expect(failure.message).to.match(/s1.*: .*refused/)
    expect(failure.message).to.match(/s2.*: .*refused/)
  })
})
