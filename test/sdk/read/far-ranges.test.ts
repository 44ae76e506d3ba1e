/** A range deep in a large object fetches only the manifest pages that it needs, if meta reports chunk lengths. */

import { expect } from 'chai'
import { isStoreError } from '../../../src/model/errors.ts'
import { limits } from '../../../src/model/limits.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'

const pages = 20
const chunkBytes = 1000
const chunks = (pages - 1) * limits.pageChunksMax + 3
const size = (chunks - 1) * chunkBytes + 10

describe('a range of a large object', () => {
  let cluster: FakeCluster
  let store: Store

  /** An object of many chunks, all with the same bytes but the last, which is shorter. */
  beforeEach(async () => {
    cluster = await createFakeCluster(1)
    store = createClient(cluster.env, { meta: ['meta:7400'], sessions: false })
    const { objects } = cluster.meta
    await store.put('photos', 'big', new Uint8Array(chunkBytes).fill(1), { replicas: 1 })
    await store.put('photos', 'end', new Uint8Array(10).fill(2), { replicas: 1 })
    const [first] = objects.get('photos/big')?.chunks ?? []
    const [last] = objects.get('photos/end')?.chunks ?? []
    const big = objects.get('photos/big')
    if (big === undefined || first === undefined || last === undefined) throw new Error('not stored')
    big.chunks = Array.from({ length: chunks }, (_, i) => (i === chunks - 1 ? last : first))
    big.entry = { ...big.entry, size, chunks }
    cluster.meta.calls.length = 0
  })

  afterEach(() => store.close())

  /** The manifest pages fetched to read bytes [from, to], besides the first, which comes with the object. */
  async function pagesFor(from: number, to: number): Promise<number> {
    cluster.meta.calls.length = 0
    const object = await store.get('photos', 'big', { range: [from, to] })
    const wanted = new Uint8Array(to - from + 1).fill(1)
    wanted.fill(2, Math.max(0, wanted.length - Math.max(0, to - (size - 10) + 1)))
    expect(await object.bytes()).to.deep.equal(wanted)
    const streamed: Uint8Array[] = []
    for await (const piece of object.stream()) streamed.push(piece)
    expect(new Uint8Array(Buffer.concat(streamed))).to.deep.equal(wanted)
    return cluster.meta.calls.filter((call) => call === 'manifestPage').length / 2
  }

  it('needs only the manifest pages that it lies in', async () => {
    const pageBytes = limits.pageChunksMax * chunkBytes
    expect(await pagesFor(size - 1500, size - 1)).to.equal(1)
    expect(await pagesFor(7 * pageBytes, 7 * pageBytes + 1500)).to.equal(1)
    expect(await pagesFor(7 * pageBytes - 1, 7 * pageBytes)).to.equal(2)
    expect(await pagesFor(pageBytes - 1500, pageBytes - 1)).to.equal(0)
  })

  it('is refused in one piece when it does not fit into memory', async () => {
    const { objects } = cluster.meta
    const big = objects.get('photos/big')
    if (big !== undefined) big.entry = { ...big.entry, size: 2 ** 42 }
    const failure: unknown = await (await store.get('photos', 'big')).bytes().catch((error: unknown) => error)
    expect(isStoreError(failure) && failure.code, String(failure)).to.equal('INVALID_ARGUMENT')
  })

  it('is found page by page with a meta node that does not say how long the chunks are', async () => {
    cluster.meta.knowsLengths = false
    expect(await pagesFor(size - 1500, size - 1)).to.equal(pages - 1)
  })
})
