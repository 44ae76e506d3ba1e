/** A restored cluster before, during and after its refill. */

import { expect } from 'chai'
import { showFsck } from '../../../src/cli/admin/fsck.ts'
import { failureOf, type Rig, simulated } from './rig.ts'

describe('archive: chunks that await refill', () => {
  let from: Rig
  before(async () => {
    from = await simulated({ nodes: 3 }, async (rig) => void (await rig.fill([30_000, 100, 140_000])))
  })

  for (const [nodes, seed] of [
    [1, 2],
    [3, 1],
  ] as const) {
    it(`archive rule 8: are UNAVAILABLE, and shown as a restore that resumes after a crash, on ${nodes} disks`, () =>
      simulated({ nodes, seed, from }, async (rig) => {
        expect(await failureOf(rig.read('key-0'))).to.match(/^UNAVAILABLE .*restore from the archive/)
        expect(await rig.refill({ isSource: false })).to.include({ chunks: 0, unsupplied: 0 })
        expect(await failureOf(rig.refill({ points: [] }))).to.match(/lists no point/)
        const [id, bytes] = [...rig.archived][0]!
        await rig.store.chunks.refill.put([{ id, bytes }])
        await rig.sleep(5000)
        const { verdict, summary, chunks, work } = await rig.store.admin.status()
        expect([verdict, chunks.lost, chunks.full, chunks.restoring]).to.eql(['degraded', 0, 1, 4])
        expect(summary).to.match(/4 chunks to go.*17 % done, about 1 min left/)
        expect(work?.find((one) => one.work === 'restore')).to.include({ done: 30_000, total: 170_100 })
        const found = await rig.store.admin.fsck()
        expect(found).to.deep.include({ verdict: 'degraded', restoring: 4, lostRanges: [] })
        expect(showFsck(found)).to.include('4 still to restore, 0 under-replicated, 0 lost')
        rig.beforeCommit = async () => {
          await rig.sleep(0)
          for (const host of [...rig.metas, ...rig.nodes]) {
            host.crash()
            host.start()
          }
        }
        await rig.refill()
        await rig.expectWhole()
        expect((await rig.store.admin.status()).summary).not.to.include('archive')
      }))

    it(`become lost without their pack, and return with it, on ${nodes} disks`, () =>
      simulated({ nodes, seed, from }, async (rig) => {
        const [id, bytes] = [...rig.archived][0]!
        rig.archived.delete(id)
        expect(await rig.refill()).to.deep.include({ chunks: 4, unsuppliedIds: [id] })
        rig.metas[0]!.crash()
        rig.metas[0]!.start()
        await rig.status(({ chunks }) => chunks.lost === 1)
        expect((await rig.store.admin.fsck()).lostRanges.map(({ key }) => key)).to.eql(['key-0'])
        expect(await failureOf(rig.read('key-0'))).to.match(/^DATA_LOST/)
        rig.archived.set(id, bytes)
        await rig.refill()
        await rig.expectWhole()
      }))
  }
})
