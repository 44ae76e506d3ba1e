/** Stripes in clusters with fewer machines than members, through failures and changes, on the simulated cluster. */

import { expect } from 'chai'
import { untilStored } from '../../meta/control/erasure/kit.ts'
import { healthy, tolerance } from '../../meta/control/repair/spread/steps.ts'
import { config, crash, pause, repaired } from '../../meta/control/repair/stripes/steps.ts'
import { onDisks, placedOn, pullDisk } from '../../support/erasure/disks.ts'
import type { StripeCluster } from '../../support/stripes.ts'

/** The leader works from its counts, as in any cluster of real size. */
const onCounted: typeof onDisks = (letters, disks, work) =>
  onDisks(letters, disks, work, { config: (usual) => ({ ...config(usual), scannedChunksMax: 0 }) })

const nodesOf = (c: StripeCluster, machine: string): string[] =>
  [...c.machines].flatMap(([id, own]) => (own === machine ? id : []))

function impactOf(c: StripeCluster, ids: readonly string[], action: 'maintenance' | 'drain', disk = 0) {
  const { nodeAdmin, topology } = c.leadership
  return nodeAdmin.impact(
    ids.flatMap((id) => topology.nodes.get(id) ?? []),
    action,
    disk,
  )
}

/** The number of a disk of the node that has data. */
function usedDisk(c: StripeCluster, node: string): number {
  const id = c.node(node).disks.find((disk) => disk.intactIds().length > 0)?.id
  return [...c.leadership.topology.disks.values()].find(({ record }) => record.id === id)!.number
}

describe('long: stripes on few machines', () => {
  for (const [letters, disks, disksLeft] of [
    ['abc', 2, 4],
    ['abc', 12, 6],
    ['abc', [2, 3, 5], 6],
    ['aabbc', [1, 1, 2, 2, 3], 6],
    ['aaaabbbbcccc', 1, 6],
  ] as const) {
    it(
      `nodes on ${letters} with ${String(disks)} disks rebuild only after a long outage, and undo that afterwards`,
      onCounted(letters, disks, async (c, read) => {
        await placedOn(c, 'aabbcc')
        expect(await tolerance(c)).to.include({ disk: 2, machine: 1 })
        const away = nodesOf(c, 'a')
        expect(await impactOf(c, away, 'maintenance')).to.include({ lost: 0, belowFloor: 0 })
        await crash(c, ...away)
        await read()
        await c.sleep(8000)
        expect(repaired(c)).to.deep.equal([])
        await placedOn(c, 'bbbccc', disksLeft)
        for (const id of away) c.node(id).start()
        await placedOn(c, 'aabbcc')
        await healthy(c)
        expect(repaired(c)).to.have.length(4)
      }),
    )
  }

  it(
    'takes puts without two disks, and uses their replacements one by one',
    onCounted('abc', 2, async (c, read) => {
      await pause(c)
      const [first, second] = [await pullDisk(c, 's1'), await pullDisk(c, 's2')]
      await read()
      await c.put('small', 0.01)
      await c.store.admin.repair.resume()
      await placedOn(c, 'aabbcc', 4)
      await first()
      await c.until('one disk may fail', async () => (await tolerance(c)).disk === 1)
      await second()
      await placedOn(c, 'aabbcc')
    }),
  )

  it(
    'rebuilds a failed disk within its machine, even if only others have spare disks',
    onCounted('abc', [2, 3, 3], async (c) => {
      await pullDisk(c, 's2')
      await placedOn(c, 'aabbcc')
      await pullDisk(c, 's1')
      await c.sleep(15_000)
      await placedOn(c, 'aabbcc', 5)
      expect(await impactOf(c, ['s3'], 'maintenance')).to.include({ lost: 0, belowFloor: 0 })
    }),
  )

  it(
    'allows maintenance only of the machine whose disk is missing, and waits for its end',
    onCounted('abc', 2, async (c) => {
      await pause(c)
      await pullDisk(c, 's1')
      expect(await impactOf(c, ['s2'], 'maintenance')).to.include({ lost: 4 })
      expect(await impactOf(c, ['s1'], 'maintenance')).to.include({ lost: 0, belowFloor: 0 })
      await c.leadership.nodeAdmin.setMode('s1', 'maintenance')
      await crash(c, 's1')
      await c.store.admin.repair.resume()
      await c.sleep(30_000)
      expect(repaired(c)).to.deep.equal([])
    }),
  )

  it(
    'leaves the last space to puts while a machine is lost (erasure rule 15)',
    onCounted('abc', 2, async (c) => {
      const { topology } = c.leadership
      const heartbeat = topology.heartbeat.bind(topology)
      topology.heartbeat = (node, inflight, disks, facts) =>
        heartbeat(
          node,
          inflight,
          disks.map((disk) => ({ ...disk, liveBytes: 5 * disk.freeForNewBytes })),
          facts,
        )
      await crash(c, 's1')
      await c.sleep(25_000)
      expect([...c.leadership.repair.queue.parkedCounts()]).to.deep.equal([['no-space', 4]])
      topology.heartbeat = heartbeat
      await placedOn(c, 'bbbccc', 4)
    }),
  )

  it(
    'moves to the successor of a lost machine, and unseals nothing meanwhile',
    onCounted('abc', 3, async (c) => {
      const ids = (await c.stripes()).map(({ id }) => id)
      await crash(c, 's1')
      await c.leadership.nodeAdmin.setMode('s1', 'remove')
      await c.sleep(15_000)
      expect(repaired(c)).to.have.length(4)
      c.addNode('z1', 'd')
      await placedOn(c, 'bbccdd')
      await healthy(c)
      expect((await c.stripes()).map(({ id }) => id)).to.deep.equal(ids)
    }),
  )

  it(
    'changes to 2+2 if the cluster stays at two machines',
    onCounted('abc', 3, async (c) => {
      await crash(c, 's1')
      await c.leadership.nodeAdmin.setMode('s1', 'remove')
      await placedOn(c, 'bbcc')
    }),
  )

  it(
    'drains a disk within its machine, and reports one that has no successor there',
    onCounted('abc', [2, 3, 3], async (c) => {
      expect(await impactOf(c, ['s1'], 'drain', usedDisk(c, 's1'))).to.include({ lessSpread: 2 })
      const disk = usedDisk(c, 's2')
      const impact = await impactOf(c, ['s2'], 'drain', disk)
      expect(impact).to.include({ lessSpread: 0, stuck: 0, roomBytes: impact.moveBytes })
      await c.leadership.context.propose({ kind: 'drainDisk', disk, drain: ['full'] })
      await c.until('it is empty', async () => (await impactOf(c, ['s2'], 'drain', disk)).chunks === 0)
      await placedOn(c, 'aabbcc')
      expect(repaired(c)).to.deep.equal([])
    }),
  )

  it(
    'balances members within their machine',
    onCounted('abc', 3, async (c) => {
      const { topology, context } = c.leadership
      const [full, gib] = [usedDisk(c, 's1'), 2 ** 30]
      const heartbeat = topology.heartbeat.bind(topology)
      topology.heartbeat = (node, inflight, disks, facts) => {
        const usage = disks.map((disk) => ({ ...disk, usedBytes: (disk.number === full ? 5 : 1) * gib }))
        heartbeat(node, inflight, usage, facts)
      }
      await context.propose({ kind: 'setBalance', tolerance: 5 })
      await c.until('the full disk is empty', async () => (await context.queries.diskChunks(full, 0, 1)).length === 0)
      await placedOn(c, 'aabbcc')
    }),
  )

  it(
    'gives each member a machine when the cluster grows',
    onCounted('abc', 2, async (c) => {
      for (const machine of 'def') c.addNode('z1', machine)
      await placedOn(c, 'abcdef')
      await healthy(c)
      expect(await tolerance(c)).to.include({ disk: 2, node: 2, machine: 2 })
    }),
  )

  it(
    'survives two of the six disks of one node, and returns to replicas',
    onCounted('a', 6, async (c, read) => {
      await placedOn(c, 'aaaaaa')
      expect(await tolerance(c)).to.deep.equal({ disk: 2, node: 0, machine: 0, zone: 0 })
      await pause(c)
      const pulled = [await pullDisk(c, 's1'), await pullDisk(c, 's1')]
      await read()
      await c.store.admin.repair.resume()
      for (const replace of pulled) await replace()
      await placedOn(c, 'aaaaaa')
      await c.setPolicy('off')
      await c.until('no stripe is left', async () => (await c.stripes()).length === 0)
      await untilStored(c, 24)
    }),
  )

  it(
    'survives a node of a single machine, and spreads when two machines join',
    onCounted('aaa', 3, async (c, read) => {
      expect(await tolerance(c)).to.include({ disk: 2, node: 1, machine: 0 })
      await crash(c, 's2')
      await read()
      c.node('s2').start()
      for (const machine of 'bc') c.addNode('z1', machine)
      await placedOn(c, 'aabbcc')
      expect(repaired(c)).to.deep.equal([])
    }),
  )
})
