/** A running cluster refills its lost chunks. The simulator checks the invariants after every event. */

import { expect } from 'chai'
import { RefillMemory } from '../../../src/archive/refill/refill.ts'
import type { Command } from '../../../src/core/meta/schema/commands.ts'
import { lostAdvice } from '../../../src/model/lost.ts'
import { failureOf, type Rig, simulated } from './rig.ts'
import { byForm } from '../../support/form.ts'

/** Stops the node with the only replica until the leader stops waiting for it. Resolves to its index. */
async function loseNode(rig: Rig): Promise<number> {
  const [id] = await rig.fill([30_000], 1)
  const at = rig.disks.findIndex((disk) => disk.holds(id!))
  rig.nodes[at]!.crash()
  await rig.status(({ chunks }) => chunks.lost === 1)
  for (let i = 0; i < 2; i++) {
    await rig.refill()
    await rig.sleep(10_000)
  }
  expect(rig.reads, 'reads during a reboot').to.equal(0)
  return at
}

const holders = ({ disks, archived }: Rig): number =>
  disks.filter((disk) => disk.holds([...archived.keys()][0]!)).length

describe('archive: refill of lost chunks', () => {
  it('replaces corrupt replicas on the only disk, but no readable chunk, and only with matching bytes', () =>
    simulated({ nodes: 1 }, async (rig) => {
      const [id = 0, small = 0, readable = 0] = await rig.fill([30_000, 100, 100])
      const { refill } = rig.store.chunks
      await rig.destroy([id, small])
      expect(await refill.put([{ id: readable, bytes: rig.archived.get(readable)! }])).to.eql([])
      expect(await refill.put([{ id: readable + 1, bytes: new Uint8Array(1) }])).to.eql([])
      expect(await failureOf(refill.put([{ id, bytes: new Uint8Array(30_000) }]))).to.match(/^CONFLICT/)
      expect(await rig.refill()).to.include({ chunks: 2, bytes: 30_100 })
      await rig.expectWhole()
    }))

  it('deletes its replica if the disk returns before the commit', () =>
    simulated({ nodes: 2 }, async (rig) => {
      const at = await loseNode(rig)
      rig.beforeCommit = async () => {
        expect(holders(rig)).to.equal(2)
        rig.nodes[at]!.start()
        await rig.status(({ chunks }) => chunks.full === 1)
      }
      expect(await rig.refill()).to.include({ chunks: 0 })
      await rig.expectWhole()
      // Strays are kept while their lease is open.
      await rig.store.close()
      await rig.sleep(15_000)
      expect([holders(rig), rig.disks[at]!.intactIds().length]).to.eql([1, 1])
    }))

  it('lists no replica that its disk has lost before the commit', () =>
    simulated({ nodes: 1 }, async (rig) => {
      const ids = await rig.fill([30_000])
      await rig.destroy(ids)
      rig.beforeCommit = async () => {
        rig.disks[0]!.rot(ids[0]!, true, 0)
        await rig.status(rig.disks[0]!.beginScrub())
      }
      await rig.refill()
      await rig.expectWhole()
    }))

  it('leaves nothing of an object that is deleted meanwhile', () =>
    simulated({ nodes: 1 }, async (rig) => {
      await rig.destroy(await rig.fill([30_000]))
      rig.beforeCommit = async () => {
        await rig.store.delete('bucket', 'key-0')
        await rig.status(({ chunks }) => chunks.total === 0)
      }
      await rig.refill()
      await rig.status(({ chunks }) => chunks.total === 0 && holders(rig) === 0)
    }))

  it('waits for the delete of a corrupt `deleting` replica on the last disk', () =>
    simulated({ nodes: 2 }, async (rig) => {
      const at = await loseNode(rig)
      expect(await rig.refill()).to.include({ chunks: 1 })
      const { nodes } = await rig.store.admin.status()
      rig.nodes[at]!.start()
      const kept = await new Promise<number>((resolve) => {
        const applied = (command: Command): void => {
          if (command.kind !== 'trim') return
          const trimmed = nodes.findIndex(({ disks }) => disks[0]?.number === command.disk)
          expect(rig.disks[trimmed]!.rot(command.chunk, true, 0)).to.equal(true)
          for (const node of rig.nodes) node.crash()
          resolve(trimmed)
        }
        rig.invariants.observer = { applied, replicaDeleted: () => undefined }
      })
      await rig.sleep(3000)
      await rig.store.admin.nodes.remove(nodes[1 - kept]!.id, { force: true })
      rig.nodes[kept]!.start()
      await rig.sleep(3000)
      await rig.destroy([])
      for (let i = 0; (await rig.refill()).chunks === 0; i++) {
        expect(i).to.be.below(10)
        await rig.sleep(2000)
      }
      await rig.expectWhole()
    }))

  it('heals a stripe that cannot be decoded', () =>
    simulated({ nodes: 5 }, async (rig) => {
      const data = await rig.fill([2 * 65_536])
      await rig.store.erasure.set('bucket', '2+2', { afterMs: 0 })
      const stored = (): number[] => rig.disks.flatMap((disk) => disk.intactIds())
      await rig.status(() => stored().length === 4)
      for (const id of stored()) for (const disk of rig.disks) if (!data.includes(id)) disk.rot(id, true, 0)
      await rig.destroy(data)
      expect(await rig.refill()).to.include({ chunks: 2 })
      await rig.expectWhole()
      expect(new Set(stored()).size).to.equal(4)
    }))

  it('asks rarely for a chunk that no point holds, and at once for a new loss', () =>
    simulated({ nodes: 1 }, async (rig) => {
      const [id = 0, other = 0] = await rig.fill([100, 100])
      const bytes = rig.archived.get(id)!
      const memory = new RefillMemory()
      rig.archived.delete(id)
      await rig.destroy([id])
      for (let i = 0; i < 5; i++) await rig.refill({ memory })
      await rig.destroy([id, other])
      expect(await rig.refill({ memory })).to.include({ chunks: 1 })
      expect(rig.reads).to.equal(2)
      rig.archived.set(id, bytes)
      await rig.sleep(60_000)
      await rig.refill({ memory })
      await rig.expectWhole()
    }))

  for (let seed = 1; seed <= byForm(1, 2); seed++) {
    it(`survives an election and a storage restart around the commit, seed ${seed}`, () =>
      simulated({ nodes: 3, metas: 3, seed }, async (rig) => {
        await rig.destroy(await rig.fill([100, 30_000, 70_000]))
        rig.beforeCommit = async () => {
          for (const host of [rig.metas.find(({ node }) => node?.status().role === 'leader')!, rig.nodes[0]!]) {
            rig.world.after(rig.random.between(0, 15), 'crash', undefined, () => host.crash())
            rig.world.after(rig.random.between(20, 3000), 'start', undefined, () => host.start())
          }
        }
        await rig.refill()
        await rig.sleep(3000)
        await rig.expectWhole()
      }))
  }

  it('names the archive in the advice only where there is one', () => {
    for (const ruined of [0, 1, 2]) {
      expect(lostAdvice(2, ruined, true)).to.include('keep their objects')
      expect(lostAdvice(2, ruined)).not.to.include('archive')
    }
  })
})
