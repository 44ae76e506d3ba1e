/** Replicas that are being checked after a restart (docs/RULES.md, rule 29). */

import { expect } from 'chai'
import type { ClusterStatus } from '../../../../src/sdk/api/admin-types.ts'
import { bucket, onStripes, type StripeCluster } from '../../../support/stripes.ts'
import { codesOf, config, converted, crash, repaired, withRepair } from '../repair/stripes/steps.ts'
import { ControlWorld } from '../world.ts'
import { v1 } from '../../../../src/wire/messages.ts'

/** From their next start, the disks of these nodes report in full, one id at a time. Returns where each listing began. */
function slowReports(c: StripeCluster, ids: readonly string[], pageMs: () => number): number[] {
  const asked: number[] = []
  for (const disk of ids.flatMap((id) => c.node(id).disks)) {
    const open = disk.open.bind(disk)
    disk.open = async (host) => {
      const engine = await open(host)
      // Each scrub pass would begin a comparison of its own.
      engine.pauseScrub()
      engine.digests = async () => undefined
      const list = engine.list.bind(engine)
      engine.list = async (from, to) => {
        asked.push(from)
        await c.sleep(pageMs())
        return list(from, to, 1)
      }
      return engine
    }
  }
  return asked
}

function restart(c: StripeCluster, ids: readonly string[]): void {
  for (const id of ids) c.node(id).crash()
  for (const id of ids) c.node(id).start()
}

async function statusesUntilHealthy(c: StripeCluster): Promise<ClusterStatus[]> {
  const seen: ClusterStatus[] = []
  while (seen.at(-1)?.verdict !== 'healthy') {
    expect(seen.length, seen.at(-1)?.summary).to.be.below(200)
    seen.push(await c.store.admin.status())
    await c.sleep(1000)
  }
  return seen
}

const patient = withRepair({ waitDegradedMs: 5000, waitAtRiskMs: 5000 })

describe('replicas that are being checked', () => {
  it(
    'are neither lost nor copied while slow reports follow a cluster restart',
    onStripes({ config: patient, nodes: 7 }, async (c) => {
      await converted(c, 12)
      await c.store.put(bucket, 'small', 'replicated')
      const ids = c.storages.map(({ host }) => host.id)
      slowReports(c, ids.slice(1), () => 6000)
      for (const meta of c.metas) meta.crash()
      restart(c, ids)
      for (const meta of c.metas) meta.start()
      const watching = statusesUntilHealthy(c)
      await c.sleep(8000)
      const during = await c.store.admin.fsck()
      expect(during).to.deep.include({ verdict: 'degraded', lost: 0, lostRanges: [], checking: during.short })
      const status = await c.store.admin.status()
      expect(status).to.include({ verdict: 'degraded', canLose: 0 })
      expect(status.chunks.checking).to.be.at.least(during.short)
      const seen = await watching
      expect(seen.length).to.be.above(35)
      expect([...new Set(seen.flatMap(codesOf).filter((code) => code.startsWith('CHUNKS_')))]).to.eql([
        'CHUNKS_CHECKING',
      ])
      expect([...repaired(c), ...repaired(c, 'chunk copied')]).to.eql([])
    }),
  )

  it(
    'are compared from where the report was before a timeout or an election',
    onStripes({ config, nodes: 3, metas: 3 }, async (c) => {
      // Each client has a span of ids of its own.
      for (let i = 0; i < 16; i++) await c.client(`w${i}`).put(bucket, `k${i}`, 'text')
      await c.sleep(1000)
      // Each scrub pass so far has logged a comparison.
      c.logged.length = 0
      const asked: number[] = slowReports(c, ['s1'], () => (asked.length === 5 ? 16_000 : 2000))
      restart(c, ['s1'])
      await c.until('the report is half done', () => asked.length === 13)
      c.leader?.crash()
      await c.until('it has ended', () =>
        c.logged.some(({ event, fields }) => event === 'disk reconciled' && fields['node'] === 's1'),
      )
      expect(
        c.logged.filter(({ fields }) => fields['what'] === 'reconcile a disk' && fields['code'] === 'TIMEOUT'),
      ).to.have.length(1)
      expect(asked.filter((from) => from === 0)).to.have.length(1)
      expect(await c.store.admin.fsck()).to.include({ verdict: 'whole', chunks: 16 })
    }),
  )

  it(
    'are compared by their kept digests from where the descent was before an election',
    onStripes({ config, nodes: 3, metas: 3 }, async (c) => {
      await c.store.put(bucket, 'k', 'text')
      await c.sleep(5000)
      const disk = c.node('s1').disks[0] ?? expect.fail()
      const open = disk.open.bind(disk)
      const asked: number[] = []
      disk.open = async (host) => {
        const engine = await open(host)
        engine.pauseScrub()
        const digests = engine.digests.bind(engine)
        engine.digests = async (range) => {
          asked.push(range.from)
          await c.sleep(1000)
          return digests(range.from < 6 ? { ...range, to: range.from + 1 } : range)
        }
        return engine
      }
      restart(c, ['s1'])
      await c.until('the descent is half done', () => asked.length === 4)
      c.leader?.crash()
      await c.until('it ends', () => asked.includes(6))
      expect(asked).to.deep.equal([0, 1, 2, 3, 3, 4, 5, 6])
    }),
  )

  it(
    'are replaced once their report has made no progress for 30 s',
    onStripes({ config: patient, nodes: 4, zones: 1 }, async (c) => {
      await c.put('a', 8)
      slowReports(c, ['s1'], () => 3_600_000)
      await crash(c, 's1')
      c.node('s1').start()
      await c.sleep(28_000)
      expect(codesOf(await c.store.admin.status()))
        .to.include('CHUNKS_CHECKING')
        .and.not.include('CHUNKS_DEGRADED')
      expect(repaired(c, 'chunk copied')).to.eql([])
      await c.sleep(12_000)
      expect((await c.store.admin.status()).chunks).to.include({ full: 8, checking: 0 })
    }),
  )

  it(
    'are lost if their nodes have not started two minutes after the meta nodes',
    onStripes({ config, nodes: 3 }, async (c) => {
      await c.put('a', 2)
      for (const one of [...c.metas, ...c.storages]) one.crash()
      for (const meta of c.metas) meta.start()
      await c.sleep(110_000)
      expect((await c.store.admin.status()).chunks).to.include({ checking: 2, lost: 0 })
      await c.sleep(15_000)
      expect((await c.store.admin.status()).chunks).to.include({ checking: 0, lost: 2 })
    }),
  )

  describe('on a node that', () => {
    let world: ControlWorld
    const chunks = async () => (await world.control.status()).chunks

    beforeEach(async () => {
      const waits = { waitDegradedMs: 5000, waitAtRiskMs: 5000, stopGraceMs: 20_000, stormMs: 0 }
      world = await ControlWorld.make(['a', 'a', 'a', 'a'], { repair: { ...waits, copiesMax: 8, copiesPerNode: 4 } }, 2)
      const lease = await world.lease()
      await world.chunk(lease, 0, 3, [1, 2, 3])
      await world.chunk(lease, 1, 1, [1])
    })
    afterEach(() => world.stopWithoutErrors())

    it('is opening their disk are lost only once it gives up', async () => {
      const node = world.node(1)
      node.kill()
      node.swapDisk()
      Object.assign(node, { opening: true, complete: false })
      node.restart()
      await world.advance(60_000)
      expect(await chunks()).to.include({ checking: 2, lost: 0 })
      expect(world.copied).to.eql([])
      Object.assign(node, { opening: false, complete: true })
      await world.until('repaired', () => world.copied.length === 1, 3000)
      expect(await chunks()).to.include({ checking: 0, lost: 1 })
    })

    it('is opening another disk are lost at once if their own cannot be opened', async () => {
      const node = world.node(1)
      world.control.leader().topology.disks.get(node.disk)!.path = '/dead'
      node.kill()
      node.swapDisk()
      Object.assign(node, { opening: true, complete: false, faults: [{ path: '/dead', reason: 'EIO' }] })
      node.restart()
      await world.advance(1000)
      expect(await chunks()).to.include({ checking: 0, lost: 1 })
    })

    it('was shut down are lost once its grace period ends', async () => {
      world.node(1).leave()
      await world.advance(19_000)
      expect(await chunks()).to.include({ checking: 1, lost: 0 })
      await world.advance(2000)
      expect(await chunks()).to.include({ checking: 0, lost: 1 })
    })

    it('was shut down are lost for fsck during the grace period too, as in release 0.4', async () => {
      await world.propose({ kind: 'createBucket', name: 'pets', commitId: '7'.repeat(32) })
      await world.put({ cat: [[1]] })
      const fsck = async (): Promise<unknown[]> => {
        const { damage } = await world.control.checkObjects(new v1.FsckPlace())
        return [(await world.control.checkChunks(0, false)).lost, damage?.[0]?.key]
      }
      world.node(1).leave()
      await world.advance(19_000)
      expect([(await chunks())?.lost, ...(await fsck())]).to.eql([0, 2, 'cat'])
      await world.advance(2000)
      expect([(await chunks())?.lost, ...(await fsck())]).to.eql([2, 2, 'cat'])
    })

    it('crashes during each report are replaced', async () => {
      world.node(1).mute = true
      for (let start = 0; start < 5; start++) {
        world.node(1).kill()
        world.node(1).restart()
        await world.advance(8000)
      }
      expect(world.copied).to.have.length(1)
    })
  })
})
