/** How long repair waits for nodes that may return, and when it stops waiting. */

import { expect } from 'chai'
import { ControlWorld } from '../world.ts'

describe('controllers: repair delays', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  it('reads a new chunk again only if it lacks a replica', async () => {
    world = await ControlWorld.make(['a', 'b', 'c'])
    const lease = await world.lease()
    const { queries } = world.machine
    const chunks = queries.chunks.bind(queries)
    const read = new Set<number>()
    queries.chunks = (ids) => {
      for (const id of ids) read.add(id)
      return chunks(ids)
    }
    await world.chunk(lease, 0, 3, [1, 2, 3])
    const short = await world.chunk(lease, 1, 3, [1, 2])
    await world.settle()
    expect([...read]).to.deep.equal([short])
  })

  it('applies the delay of the repair class to a node that may return, and none to a corrupt replica', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], {
      repair: {
        waitDegradedMs: 20_000,
        waitAtRiskMs: 5000,
        stopGraceMs: 0,
        copiesMax: 8,
        copiesPerNode: 4,
        stormMs: 1_800_000,
      },
    })
    const lease = await world.lease()
    const waiting = await world.chunk(lease, 0, 3, [1, 2, 3])
    const bad = await world.chunk(lease, 1, 3, [2, 3, 4])
    world.node(1).kill()
    world.node(2).chunks.set(bad, 'bad')
    world.node(2).corrupt = [{ chunk: bad, disk: world.node(2).disk, finding: 'block 0 differs' }]
    await world.until('down', () => world.events('node down').length === 1, 3000)
    await world.until('replaced', async () => (await world.copiesOf(bad)).length === 3, 3000)
    expect(await world.copiesOf(waiting)).to.deep.equal(['s2', 's3'])
    await world.advance(15_000)
    expect(world.copied).to.deep.equal([bad])
    await world.until('repaired', async () => (await world.copiesOf(waiting)).length === 3, 10_000)
  })

  it('stops waiting for a node once all remaining replicas are on nodes and disks at risk', async () => {
    const waits = { waitDegradedMs: 300_000, waitAtRiskMs: 300_000, stopGraceMs: 0, stormMs: 0 }
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], { repair: { ...waits, copiesMax: 8, copiesPerNode: 4 } })
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    world.node(4).copyCode = 'UNAVAILABLE'
    world.node(1).kill()
    await world.advance(15_000)
    expect((await world.control.status()).chunks).to.include({ degraded: 1, lastCopy: 0 })
    world.node(2).state = 'suspect'
    world.node(3).check = { suspect: true }
    await world.until('told', async () => (await world.control.status()).chunks.lastCopy === 1, 3000)
    world.node(4).copyCode = ''
    await world.until('copied', async () => (await world.copiesOf(chunk)).includes('s4'), 10_000)
  })

  it('waits for a restarting node, although another node with a replica is permanently lost', async () => {
    const waits = { waitDegradedMs: 20_000, waitAtRiskMs: 20_000, stopGraceMs: 0, stormMs: 0 }
    world = await ControlWorld.make(['a', 'b', 'c', 'a', 'b'], { repair: { ...waits, copiesMax: 8, copiesPerNode: 4 } })
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    world.node(1).kill()
    await world.until('repaired', () => world.copied.length === 1)
    await world.advance(60_000)
    world.node(2).kill()
    await world.advance(10_000)
    expect(world.copied).to.deep.equal([chunk])
    await world.until('copied when it stays away', () => world.copied.length === 2, 20_000)
  })
})
