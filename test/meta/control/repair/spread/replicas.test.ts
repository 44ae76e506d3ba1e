/** Replicas stay spread over machines through failures and changes of the topology, on the simulated cluster. */

import { expect } from 'chai'
import { formatChunkId } from '../../../../../src/model/ids.ts'
import { onStripes, type StripeCluster } from '../../../../support/stripes.ts'
import { codesOf, crash, pause, repaired, withRepair } from '../stripes/steps.ts'
import { chunksOf, declare, drainWithout, healthy, machinesOf, on, tolerance } from './steps.ts'

async function spreadAs(c: StripeCluster, pattern: RegExp): Promise<void> {
  const chunks = await chunksOf(c)
  expect(chunks).not.to.have.length(0)
  await c.until(`all chunks are on ${pattern}`, () => chunks.every((chunk) => pattern.test(machinesOf(c, chunk))))
}

/** The chunks whose copies start from now on. Small copies run at once, so they end in another order. */
function watchStarts(c: StripeCluster): string[] {
  const { queue } = c.leadership.repair
  const start = queue.start.bind(queue)
  const started: string[] = []
  queue.start = (...args) => {
    const copies = start(...args)
    started.push(...copies.map(({ item }) => formatChunkId(item.chunk)))
    return copies
  }
  return started
}

describe('spreading replicas over machines', () => {
  it(
    'names the risk when machines are declared, also under a new leader, and moves the riskiest chunks first',
    onStripes(
      on('aaaaaa', {
        metas: 3,
        config: withRepair({ copiesMax: 1, waitDegradedMs: 3_600_000, waitAtRiskMs: 3_600_000 }),
      }),
      async (c) => {
        await c.put('a', 16)
        await pause(c)
        await declare(c, 'aaaabc')
        const chunks = await chunksOf(c)
        const single = chunks.filter((chunk) => machinesOf(c, chunk) === 'aaa').map(formatChunkId)
        const poorlySpread = chunks.filter((chunk) => /aa[bc]/.test(machinesOf(c, chunk))).length
        expect(Math.min(single.length, poorlySpread)).to.be.above(0)
        const status = await c.store.admin.status()
        expect(status.summary).to.equal(
          `at-risk: ${single.length} chunks dependent on one machine, ${poorlySpread} chunks poorly spread`,
        )
        expect(codesOf(status)).to.deep.equal(['CHUNKS_SINGLE_MACHINE', 'CHUNKS_POORLY_SPREAD', 'REPAIR_PAUSED'])
        expect(await tolerance(c)).to.deep.equal({ disk: 2, node: 2, machine: 0, zone: 0 })
        expect((await c.store.admin.fsck()).short).to.equal(single.length)
        expect((await c.store.chunks.why(single[0] ?? '')).summary).to.contain('are on machine a')

        const first = c.leader
        first?.crash()
        await c.until('a new leader', () => c.leader !== undefined, 60_000, 1)
        await c.leadership.loaded
        const { codes } = await c.leadership.status.run()
        expect(codes.map(({ code }) => code).join()).to.match(/SPREAD_UNCHECKED|CHUNKS_SINGLE_MACHINE/)
        first?.start()
        await c.sleep(3000)
        const started = watchStarts(c)
        await c.store.admin.repair.resume()
        await healthy(c)
        for (const chunk of chunks) expect(machinesOf(c, chunk)).to.match(/^a+bc$/)
        await spreadAs(c, /^abc$/)
        const copied = repaired(c, 'chunk copied')
        expect(started.slice(0, single.length)).to.have.members(single)
        expect(copied).to.have.length(2 * single.length + poorlySpread)
        expect(await tolerance(c)).to.include({ machine: 2 })
      },
    ),
  )

  it(
    'copies nothing during a slow reboot of one of three machines with two nodes each',
    onStripes(on('aabbcc', { config: withRepair({ waitDegradedMs: 2000 }) }), async (c) => {
      await c.put('a', 4)
      await spreadAs(c, /^abc$/)
      await crash(c, 's5', 's6')
      await c.sleep(12_000)
      expect(repaired(c, 'chunk copied')).to.have.length(0)
      await spreadAs(c, /^a[ab]b$/)
    }),
  )

  it(
    'doubles up while a machine is down, and spreads again when it returns',
    onStripes(on('aabbcc'), async (c) => {
      await c.put('before', 6)
      await crash(c, 's5', 's6')
      await c.put('during', 6)
      await spreadAs(c, /^a[ab]b$/)
      expect(await tolerance(c)).to.include({ machine: 1 })
      for (const id of ['s5', 's6']) c.node(id).start()
      await spreadAs(c, /^abc$/)
      await healthy(c)
    }),
  )

  it(
    'replaces the replicas of a lost disk within one node, and spreads them as machines join',
    onStripes(on('a', { disksPerNode: 4 }), async (c) => {
      await c.put('a', 8)
      await healthy(c)
      c.node('s1').crash()
      c.node('s1').disks[0]?.replace()
      c.node('s1').start()
      await c.until('copies are made', () => repaired(c, 'chunk copied').length > 0)
      await spreadAs(c, /^aaa$/)
      c.addNode('z1', 'b')
      await spreadAs(c, /^a[ab]b$/)
      c.addNode('z1', 'c')
      await spreadAs(c, /^abc$/)
    }),
  )

  it(
    'drains a node within its machine, and gives up a machine only when forced',
    onStripes(on('aabbcc'), async (c) => {
      await c.put('a', 8)
      await c.sleep(1000)
      const drain = (node: string, force = false) =>
        c.leadership.nodeAdmin.run({ node, action: 'drain', forMs: 0, disk: 0, force })
      expect(await drain('s5')).to.include({ done: true })
      await c.until('drained', () => c.node('s5').disks[0]?.intactIds().length === 0)
      await spreadAs(c, /^abc$/)
      expect(await drain('s6')).to.nested.include({ done: false, 'impact.lessSpread': 8, 'impact.stuck': 0 })
      await drain('s6', true)
      await spreadAs(c, /^a[ab]b$/)
    }),
  )

  it(
    'holds a drain that would leave chunks on one machine while its target is down',
    onStripes(on('aaabb'), async (c) => {
      await c.put('a', 12)
      await drainWithout(c, 's4', 's5')
      for (const chunk of await chunksOf(c)) {
        expect(c.holders(chunk).map((id) => c.machines.get(id))).to.include('b')
      }
      expect(codesOf(await c.store.admin.status())).to.include('DRAIN_STUCK')
      c.node('s5').start()
      await c.until('drained', () => c.node('s4').disks[0]?.intactIds().length === 0)
      await spreadAs(c, /^aab$/)
    }),
  )

  it(
    'keeps a surplus replica on a draining node while it is the only one on a second machine',
    onStripes(on('aaab'), async (c) => {
      await c.put('a', 4, { write: 'all' })
      await crash(c, 's4')
      await spreadAs(c, /^aaa$/)
      await pause(c)
      c.addNode('z1', 'b')
      await c.ready()
      await crash(c, 's5')
      await c.leadership.nodeAdmin.run({ node: 's4', action: 'drain', forMs: 0, disk: 0, force: true })
      c.node('s4').start()
      await c.store.admin.repair.resume()
      await c.sleep(10_000)
      expect(c.node('s4').disks[0]?.intactIds()).to.have.length(4)
      c.node('s5').start()
      await c.until('drained', () => c.node('s4').disks[0]?.intactIds().length === 0)
      await spreadAs(c, /^aab$/)
    }),
  )

  it(
    'refuses maintenance that leaves chunks on one machine',
    onStripes(on('aaab'), async (c) => {
      await c.put('a', 4)
      await c.sleep(1000)
      const maintain = (node: string) =>
        c.leadership.nodeAdmin.run({ node, action: 'maintenance', forMs: 0, disk: 0, force: false })
      expect(await maintain('s4')).to.nested.include({ done: false, 'impact.lessSpread': 4, 'impact.belowFloor': 0 })
      expect(await maintain('s1')).to.include({ done: true })
    }),
  )
})
