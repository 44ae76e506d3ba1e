/** Rebuilding the members of stripes: sources, order and incidents, on the simulated cluster. */

import { expect } from 'chai'
import { type ChunkId, formatChunkId } from '../../../../../src/model/ids.ts'
import { bucket, chunkBytes, onStripes } from '../../../../support/stripes.ts'
import { config, converted, crash, mostInZone, nodeOf, pause, repaired, whole, withRepair } from './steps.ts'

describe('rebuilding members of stripes', () => {
  it(
    'rebuilds the members of a dead node with an incident from T0 to T4',
    onStripes({ nodes: 9, config }, async (c) => {
      const stripes = await converted(c, 32)
      const victim = nodeOf(stripes[0], 0)
      const held = stripes.flatMap(({ members, nodes }) => members.filter((_, i) => nodes[i]?.includes(victim)))
      const bytes = held.reduce((sum, { chunk }) => sum + (chunk?.length ?? 0), 0)
      let isBusy = true
      const busy = (): boolean => isBusy
      const load = (async () => {
        for (; busy(); await c.sleep(200)) await c.store.put(bucket, 'small', c.content(100))
      })()
      await c.sleep(6000)
      await crash(c, victim)
      for (const stripe of await whole(c)) expect(mostInZone(c, stripe)).to.equal(2)
      expect(repaired(c)).to.have.members(held.map(({ id }) => formatChunkId(id)))
      const { queries } = c.leadership.context
      const incident = async () => (await queries.incidentsFrom(0, 10)).find(({ record }) => record.subject === victim)
      await c.until('the incident is closed', async () => ((await incident())?.record.closedMs ?? 0) > 0)
      isBusy = false
      await load
      const { record } = (await incident()) ?? expect.fail('there is an incident')
      const times = [record.lastGoodMs, record.detectedMs, record.decidedMs, record.wholeMs, record.verifiedMs]
      expect(times).to.deep.equal(times.toSorted((a, b) => a - b))
      expect([record.lastGoodMs, record.steadyMs]).not.to.include(0)
      expect(record).to.include({ chunksLost: 0, outageMs: 0, unverified: 0 })
      expect(record.chunksVerified).to.be.at.least(held.length)
      expect(record.bytesRepaired).to.be.at.least(bytes)
      expect(record.bytesAtRisk).to.be.within(bytes, 1.5 * bytes)
    }),
  )

  it(
    'rebuilds stripes without a spare member first',
    onStripes({ nodes: 12, config: withRepair({ copiesMax: 1, copiesPerNode: 1 }) }, async (c) => {
      const stripes = await converted(c, 64)
      const dead = [nodeOf(stripes.at(-1), 0), nodeOf(stripes.at(-1), 1)]
      const missing = stripes.map(({ members, nodes }) => members.filter((_, i) => dead.includes(nodes[i]?.[0] ?? '')))
      await pause(c)
      await crash(c, ...dead)
      await c.sleep(2000)
      const { queue } = c.leadership.repair
      // Small members would share the one slot, and finish in any order.
      queue.expect(4 * 2 ** 20)
      queue.expect = () => undefined
      const urgent = missing.filter((members) => members.length === 2)
      expect(queue.count('last-copy')).to.equal(2 * urgent.length)
      expect(queue.count('at-risk'))
        .to.equal(missing.flat().length - 2 * urgent.length)
        .and.be.above(0)
      await c.store.admin.repair.resume()
      await whole(c)
      const order = repaired(c)
      const firstOf = (members: (typeof urgent)[number]): number =>
        Math.min(...members.map(({ id }) => order.indexOf(formatChunkId(id))))
      const others = missing.filter((members) => members.length === 1)
      expect(Math.max(...urgent.map(firstOf))).to.be.below(Math.min(...others.map(firstOf)))
    }),
  )

  it(
    'gives two rebuilds of one stripe different nodes, and overfills no zone',
    onStripes({ nodes: 9, config }, async (c) => {
      await converted(c, 64)
      await pause(c)
      await crash(c, 's1', 's2')
      await c.sleep(2000)
      await c.store.admin.repair.resume()
      for (const stripe of await whole(c)) expect(mostInZone(c, stripe)).to.equal(2)
      expect(repaired(c, 'chunk copied')).to.deep.equal([])
    }),
  )

  it(
    'keeps few repair groups in a large cluster, and spreads the reads over all members',
    onStripes({ nodes: 15, disksPerNode: 2, config }, async (c) => {
      const stripes = await converted(c, 120)
      await pause(c)
      await crash(c, 's1')
      const { queue } = c.leadership.repair
      const members = queue.short
      expect(members).to.be.above(8)
      // Two disks, and data or parity.
      expect(queue.groups.length).to.be.at.most(4)
      const read: ChunkId[] = []
      c.onLog = ({ event, fields }) => {
        if (event !== 'member rebuilt') return
        const own = queue.runningCopies().find(({ item }) => formatChunkId(item.chunk) === fields['chunk'])
        read.push(...(own?.plan.rebuild?.members ?? []))
      }
      await c.store.admin.repair.resume()
      await whole(c)
      expect(read).to.have.length(4 * members)
      // Left to itself, a node reads the first k members that it can.
      expect(stripes.filter(({ record }) => read.includes(record.parity[1] ?? 0)).length).to.be.above(0)
    }),
  )

  it(
    'does not rebuild for a node in maintenance while the stripe has a spare member',
    onStripes({ nodes: 9, config }, async (c) => {
      const [stripe] = await converted(c, 4)
      await c.store.admin.nodes.maintenance(nodeOf(stripe, 0), { forMs: 600_000 })
      await crash(c, nodeOf(stripe, 0))
      await c.sleep(10_000)
      expect(repaired(c)).to.deep.equal([])
      await crash(c, nodeOf(stripe, 1))
      await c.until('a member is rebuilt', () => repaired(c).length > 0)
    }),
  )

  it(
    'repairs one bad block in each of m + 1 members',
    onStripes({ config }, async (c) => {
      const bytes = c.content(12 * chunkBytes)
      await c.client('large', { chunkBytes: 3 * chunkBytes }).put(bucket, 'a', bytes)
      const [stripe] = await c.convert('4+2')
      await pause(c)
      for (const [block, position] of [0, 2, 5].entries()) {
        const { id, chunk } = stripe?.members[position] ?? expect.fail('there is a stripe')
        expect(c.node(nodeOf(stripe, position)).disks[0]?.rot(id, false, block * chunkBytes)).to.equal(true)
        c.leadership.verifier.report(id, chunk?.replicas.find(({ state }) => state === 'current')?.disk ?? 0)
      }
      await c.until('the data members count as lost', () => c.leadership.repair.lost.size === 2)
      await c.sleep(1000)
      expect(await c.leadership.context.queries.findings()).to.have.length(3)
      await c.store.admin.repair.resume()
      await whole(c)
      await c.until('all is healthy', async () => (await c.store.admin.status()).verdict === 'healthy')
    }),
  )

  it(
    'copies members from replicas that are pending deletion when too few others are left',
    onStripes({ nodes: 12, config }, async (c) => {
      await c.put('a', 4)
      const { context, trim } = c.leadership
      // The proof of the seal would cover the first deletes, which are sent before the crashes are noticed.
      trim.takeProof = () => false
      const propose = context.propose.bind(context)
      context.propose = (command) => {
        if (command.kind !== 'sealStripe') return propose(command)
        // The keepers of three data members, chosen so that each has a given-up replica on another node.
        const on = (disk: number): string => context.points.disk(disk)?.node ?? ''
        const threes = command.data.map((_, i) => command.data.toSpliced(i, 1))
        const lasts = (three: typeof command.data): boolean =>
          three.every(({ id }) => c.holders(id).some((node) => three.every(({ disk }) => on(disk) !== node)))
        for (const { disk } of threes.find(lasts) ?? expect.fail('no such keepers')) c.node(on(disk)).crash()
        return propose(command)
      }
      await c.setPolicy('4+2')
      await c.until('the stripe is sealed', async () => (await c.stripes()).length === 1)
      await whole(c)
      expect(repaired(c, 'chunk copied')).not.to.deep.equal([])
      expect(repaired(c, 'chunk without a copy')).to.deep.equal([])
    }),
  )
})
