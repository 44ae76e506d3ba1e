/** Committing a staged upload after replicas were lost: the leader recounts them and accepts only valid ones. */

import { expect } from 'chai'
import { limits } from '../../../../src/model/limits.ts'
import { metaMethods as meta } from '../../../../src/wire/methods.ts'
import { id, MetaKit } from '../../kit.ts'

const commitId = id(500)
const chunks = limits.pageChunksMax + 1
/** Every commit reads both pages once for the etag, before any recount. */
const etagReads = 2

describe('meta service: staged uploads that lost replicas', () => {
  let kit: MetaKit
  let lease: number
  let reads: number

  const request = (write: string) => {
    const put = { bucket: 'photos', key: 'big', size: chunks * 10, etag: '0'.repeat(16), stagedPages: 2 }
    return { commitId, lease, operations: [{ put: { ...put, copies: 3, write } }] }
  }
  const chunksOf = (from: number) =>
    Array.from({ length: chunks }, (_, i) => ({
      id: from + i,
      length: 10,
      root: new Uint8Array(8),
      replicas: [1, 2, 3].map((disk) => ({ disk, generation: 1 })),
    }))
  const stage = async (all: ReturnType<typeof chunksOf>): Promise<void> => {
    for (const page of [0, 1]) {
      const named = all.slice(page * limits.pageChunksMax, (page + 1) * limits.pageChunksMax)
      await kit.call(meta.stagePage, { commitId, lease, page, chunks: named, copies: 3, write: 'quorum' })
    }
  }
  const down = (node: number) => kit.log.command({ kind: 'nodeDown', node: `n${node}`, incarnation: id(1) })

  beforeEach(async () => {
    kit = await MetaKit.open(2)
    lease = (await kit.call(meta.grantLease, { ttlMs: 60_000 })).id
    await stage(chunksOf(lease))
    reads = 0
    const { queries } = kit.machine
    const { page } = queries
    queries.page = (manifest, number) => {
      reads++
      return page(manifest, number)
    }
  })

  it('are committed with the remaining replicas, which the reply reports', async () => {
    await down(1)
    expect((await kit.call(meta.commit, request('quorum'))).durable).to.equal(2)
    expect(reads).to.equal(etagReads + 2)
    expect((await kit.call(meta.commit, request('quorum'))).durable, 'the same again').to.equal(2)
    expect(reads).to.equal(2 * etagReads + 2)
  })

  it('are refused on every attempt when too few replicas remain', async () => {
    await down(1)
    const refused = await kit.refused(meta.commit, request('all'))
    expect([refused.code, refused.message]).to.deep.equal([
      'FENCED',
      `a chunk of upload ${commitId} has 2 copies left, all needs 3: write the object again`,
    ])
    await kit.refused(meta.commit, request('all'))
    expect(reads).to.equal(2 * etagReads + 4)
    expect((await kit.call(meta.commit, request('quorum'))).durable).to.equal(2)
  })

  it('have no replicas if a damaged state lost a page, or has an outdated page with replaced chunks', async () => {
    await down(1)
    const { queries } = kit.machine
    const { page, chunks: chunksOfIds } = queries
    queries.page = () => Promise.resolve(undefined)
    expect((await kit.refused(meta.commit, request('quorum'))).message).to.include('is not staged any more')
    queries.page = (manifest, number) => (reads < etagReads ? page(manifest, number) : Promise.resolve(undefined))
    expect((await kit.refused(meta.commit, request('quorum'))).message).to.include('has 0 copies left')
    queries.page = page
    queries.chunks = async (ids) => (await chunksOfIds(ids)).map((chunk) => chunk && { ...chunk, references: 0 })
    expect((await kit.refused(meta.commit, request('quorum'))).message).to.include('has 0 copies left')
  })

  it('are recounted when another replica is lost meanwhile', async () => {
    await down(1)
    const { queries } = kit.machine
    const { page } = queries
    queries.page = async (manifest, number) => {
      const read = await page(manifest, number)
      if (reads === etagReads + 2) await down(2)
      return read
    }
    expect((await kit.refused(meta.commit, request('quorum'))).message).to.include('has 1 copies left')
    expect(reads).to.equal(etagReads + 4)
  })

  it('finish their recount after the caller leaves, and a retry waits for it', async () => {
    await down(1)
    const { queries } = kit.machine
    const { page } = queries
    let goOn = (): void => undefined
    const held = new Promise<void>((resolve) => {
      goOn = resolve
    })
    queries.page = async (manifest, number) => {
      await held
      return page(manifest, number)
    }
    const session = kit.session()
    session.request({ call: 1, timeoutMs: 300, commit: request('quorum') })
    kit.clock.advance(300)
    expect((await session.until(1))[0]?.error?.code).to.equal('TIMEOUT')
    const again = kit.call(meta.commit, request('quorum'))
    goOn()
    expect((await again).durable).to.equal(2)
    expect(reads).to.equal(etagReads + 2)
  })

  it('stop their recount when the node loses leadership', async () => {
    await down(1)
    const { queries } = kit.machine
    const { page } = queries
    queries.page = (manifest, number) => {
      if (reads === etagReads) kit.role = 'follower'
      return page(manifest, number)
    }
    expect((await kit.refused(meta.commit, request('quorum'))).code).to.equal('NOT_LEADER')
    expect(reads).to.equal(etagReads + 1)
    kit.role = 'leader'
    queries.page = page
    expect((await kit.call(meta.commit, request('quorum'))).durable).to.equal(2)
  })

  it('are refused when a chunk belongs to another commit, which older versions allowed', async () => {
    kit = await MetaKit.open(1)
    lease = (await kit.call(meta.grantLease, { ttlMs: 60_000 })).id
    const all = chunksOf(lease)
    await kit.call(meta.commitChunks, { commitId: id(501), lease, chunks: all.slice(3, 4), copies: 3, write: 'all' })
    await stage(all)
    await kit.log.command({ kind: 'raiseVersion', version: 2 })
    expect((await kit.refused(meta.commit, request('quorum'))).message).to.include('has 0 copies left')
  })

  it('are not recounted where nothing was lost', async () => {
    expect((await kit.call(meta.commit, request('all'))).durable).to.equal(3)
    expect(reads).to.equal(etagReads)
  })
})
