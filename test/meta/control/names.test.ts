/** Two processes with the name of one storage node: a copied disk or machine, or an --id that was not changed. */

import { expect } from 'chai'
import { FakeNode, hex } from './fake-node.ts'
import { ControlWorld } from './world.ts'

describe('controllers: two storage nodes with the same id', () => {
  let world: ControlWorld
  afterEach(() => world.stop())

  /** A second process as node 1, with its own disk or a copy of the disk of node 1. */
  async function secondOne(copied: boolean): Promise<FakeNode> {
    world = await ControlWorld.make(['a', 'b', 'c'])
    await world.advance(1000)
    const second = new FakeNode(world, 1, 'a')
    second.incarnation = hex(0xbad)
    if (!copied) second.swapDisk()
    return second
  }

  for (const copied of [false, true]) {
    it(`the running node stays, and the other is given its address: ${copied ? 'a copied' : 'an own'} disk`, async () => {
      const second = await secondOne(copied)
      const before = await world.machine.queries.disk(world.node(1).disk)
      second.attach()
      await world.advance(2000)
      expect(second.ended?.code).to.equal('LOCKED')
      expect(second.ended?.message).to.match(/^node s1 is already running at s1:1: give this node a different --id/)
      expect(world.node(1).attached).to.equal(true)
      expect(await world.machine.queries.disk(world.node(1).disk)).to.deep.equal(before)
    })
  }

  it('of two simultaneous registrations, one is told to retry and is then given the address of the other', async () => {
    const second = await secondOne(true)
    const first = world.node(1)
    first.kill()
    await world.advance(100)
    first.attach()
    second.attach()
    await world.advance(1000)
    expect([first.ended?.code, second.attached]).to.deep.equal(['UNAVAILABLE', true])
    first.attach()
    await world.advance(2000)
    expect(first.ended?.code).to.equal('LOCKED')
  })

  it('a silent node is replaced before the new one times out, however long the health timeouts are', async () => {
    const health = { heartbeatMs: 500, suspectMs: 60_000, downMs: 600_000 }
    world = await ControlWorld.make(['a', 'b', 'c'], { health })
    await world.advance(1000)
    world.node(1).silent = true
    const second = new FakeNode(world, 1, 'a')
    second.incarnation = hex(0xbad)
    second.attach()
    await world.advance(9000)
    expect(second.disk).to.equal(world.node(1).disk)
    expect(world.node(1).attached).to.equal(false)
  })

  it('a silent node is replaced even if its stream is open', async () => {
    const second = await secondOne(true)
    world.node(1).silent = true
    second.attach()
    await world.advance(2000)
    expect(second.attached).to.equal(true)
    expect(second.disk).to.equal(0)
    await world.advance(2000)
    expect(second.disk).to.equal(world.node(1).disk)
    expect(world.node(1).attached).to.equal(false)
  })
})
