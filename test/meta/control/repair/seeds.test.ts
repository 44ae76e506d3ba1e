/** Repair under seeded faults: nodes flap, leaders change, disks fill up, nodes hang. The seed reproduces a run. */

import { expect } from 'chai'
import { Seeded } from '../../../../src/sim/world/seed.ts'
import { ControlWorld } from '../world.ts'

const zones = ['a', 'b', 'c', 'a', 'b', 'c', 'a', 'b']
const chunkCount = 40
/** Large enough to be copied with no more than the configured concurrency. */
const largeBytes = 4 * 1024 * 1024

function repair(waitMs: number) {
  return { waitDegradedMs: waitMs, waitAtRiskMs: waitMs, copiesMax: 8, copiesPerNode: 2, stormMs: 0, stopGraceMs: 0 }
}

describe('controllers: repair from seeds', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  /** Chunks of three replicas, one in each zone, on nodes drawn from `among`. */
  async function fill(random: Seeded, among: readonly number[]): Promise<number[]> {
    const lease = await world.lease()
    const chunks: number[] = []
    for (let i = 0; i < chunkCount; i++) {
      const on = ['a', 'b', 'c'].map((zone) => random.pick(among.filter((node) => zones[node - 1] === zone)))
      chunks.push(await world.chunk(lease, i, 3, on))
    }
    return chunks
  }

  async function isWhole(chunks: readonly number[]): Promise<boolean> {
    for (const chunk of chunks) if ((await world.copiesOf(chunk)).length < 3) return false
    return true
  }

  for (const seed of [1, 2, 3]) {
    it(`seed ${seed}: nodes that come back in time move nothing, however often they go`, async () => {
      const random = new Seeded(seed)
      world = await ControlWorld.make(zones, { repair: repair(10_000) }, 2)
      const chunks = await fill(random, [1, 2, 3, 4, 5, 6, 7, 8])
      for (let flap = 0; flap < 8; flap++) {
        const node = world.node(1 + random.below(zones.length))
        node.kill()
        await world.advance(1000 + random.below(7000))
        node.restart()
        await world.until('counts again', () => isWhole(chunks), 10_000)
      }
      expect(world.copied).to.deep.equal([])
    })

    it(`seed ${seed}: leader changes during repair lose no work and repeat little`, async () => {
      const random = new Seeded(seed)
      world = await ControlWorld.make(zones, { repair: repair(0) }, 2)
      world.chunkBytes = largeBytes
      const chunks = await fill(random, [1, 2, 3, 4, 5, 6, 7, 8])
      const gone = 1 + random.below(zones.length)
      let short = 0
      for (const chunk of chunks) if ((await world.copiesOf(chunk)).includes(`s${gone}`)) short++
      for (const node of world.nodes) node.copyAnswerMs = 300
      world.node(gone).kill()
      await world.until('down', () => world.events('node down').length === 1, 5000)
      const changes = 4
      for (let change = 0; change < changes; change++) {
        await world.advance(200 + random.below(1000))
        world.resign()
        await world.settle()
        world.back()
        for (const node of world.nodes) if (node.alive) node.attach()
      }
      await world.until('whole', () => isWhole(chunks))
      // Only copies in flight at a leader change may be repeated, and eight run at once.
      expect(world.copied.length).to.be.within(short, short + 8 * changes)
    })

    it(`seed ${seed}: one full disk, one node that takes no copy and chunks without a target block no other repair`, async () => {
      const random = new Seeded(seed)
      world = await ControlWorld.make(zones, { repair: repair(0) }, 2)
      world.chunkBytes = largeBytes
      const chunks = await fill(random, [1, 2, 3, 4, 5])
      const lease = await world.lease()
      // These want more replicas than there are nodes. Once a node is down they are the most urgent, but cannot be
      // repaired.
      const stuck: number[] = []
      for (let i = 0; i < 20; i++) stuck.push(await world.chunk(lease, i, 8, [1, 2, 3, 4, 5, 6, 7, 8]))
      world.node(6).freeForNewBytes = 0
      world.node(7).mute = true
      await world.advance(1000)
      world.node(1).kill()
      await world.until('down', () => world.events('node down').length === 1, 5000)
      const startMs = world.clock.monotonicMs()
      const done = async (): Promise<boolean> => {
        let left = 0
        for (const chunk of chunks) if ((await world.copiesOf(chunk)).length < 3) left++
        // The hung node occupies all its copy slots until its commands time out.
        return left <= 2
      }
      await world.until('all but what the mute node was asked for', done, 20_000)
      expect(world.clock.monotonicMs() - startMs).to.be.lessThan(10_000)
      const { repair: now } = await world.control.repairStatus()
      expect(now?.parked).to.include({ 'no-target': stuck.length })
      expect(world.node(6).orders.filter((order) => order.startsWith('copy'))).to.deep.equal([])
      world.node(7).mute = false
      await world.until('whole', () => isWhole(chunks), 90_000)
    })
  }
})
