/** How a node that is up but not trusted affects placement, probing and status. */

import { expect } from 'chai'
import type { FakeNode } from '../fake-node.ts'
import { ControlWorld } from '../world.ts'

describe('controllers: node health', () => {
  let world: ControlWorld

  beforeEach(async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b', 'a', 'b'])
    await world.advance(1000)
  })

  afterEach(() => world.stopWithoutErrors())

  /** How many of 120 replicas are placed on the node. */
  function placedOn({ disk }: FakeNode, copies = 3): number {
    const { placements = [] } = world.control.place({ chunks: 120 / copies, copies, chunkBytes: 1000 })
    return placements.flatMap(({ disks }) => disks).filter((one) => one === disk).length
  }

  async function shown(id: string): Promise<{ health: string; reason: string }> {
    const node = (await world.control.status()).nodes.find((one) => one.id === id)
    return { health: node?.health ?? '', reason: node?.reason ?? '' }
  }

  it('avoids a node that its health command marks suspect, unless replicas would be missing', async () => {
    const node = world.node(1)
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    node.check = { suspect: true, reason: 'fan 3 stands still' }
    await world.advance(1000)
    expect(placedOn(node)).to.equal(0)
    expect(placedOn(node, 6)).to.equal(20)
    expect(await shown('s1')).to.deep.equal({ health: 'up', reason: 'health command: suspect: fan 3 stands still' })
    expect(world.control.diskAddresses([node.disk])[0]?.health).to.equal('suspected')
    const { codes } = await world.control.status()
    expect(codes.map(({ code }) => code)).to.deep.equal(['NODE_SUSPECT'])
    await world.advance(60_000)
    expect(await world.copiesOf(chunk)).to.deep.equal(['s1', 's2', 's3'])
    expect(world.copied).to.deep.equal([])
    node.check = { suspect: false, reason: '' }
    await world.advance(1000)
    expect(placedOn(node)).to.be.above(0)
  })

  it('gives a flapping node new chunks only after a stable period, which grows each time', async () => {
    const node = world.node(1)
    const waits: number[] = []
    for (let i = 0; i < 4; i++) {
      node.cut()
      await world.advance(300)
      node.attach()
      await world.advance(1000)
      const backMs = world.clock.monotonicMs()
      await world.until('it gets new chunks', () => placedOn(node) > 5, 600_000)
      waits.push(Math.round((world.clock.monotonicMs() - backMs) / 10_000) * 10)
    }
    expect(waits).to.deep.equal([0, 30, 60, 120])
    // A flapping node is still better than a missing replica.
    node.cut()
    await world.advance(300)
    node.attach()
    await world.advance(1000)
    expect((await shown('s1')).reason).to.match(
      /^flapping \(down 5 times recently\): new replicas go to other nodes for [34]m$/,
    )
    expect(placedOn(node, 6)).to.equal(20)
  })

  it('does not copy last replicas again each time their node goes down', async () => {
    const lease = await world.lease()
    for (let i = 0; i < 10; i++) await world.chunk(lease, i, 2, [1, 2])
    const copied: number[] = []
    for (let absence = 0; absence < 5; absence++) {
      world.node(1).kill()
      await world.advance(8000)
      world.node(1).restart()
      await world.advance(12_000)
      copied.push(world.copied.length)
    }
    // The first failure is not penalized, so the node gets some of its replicas back.
    expect(copied[0]).to.equal(10)
    expect(copied[1]).to.be.above(12)
    expect(copied.at(-1)).to.equal(copied[1])
  })

  it('does not count a graceful shutdown as flapping', async () => {
    const node = world.node(1)
    for (let i = 0; i < 4; i++) {
      node.leave()
      await world.advance(300)
      node.restart()
      await world.advance(1000)
    }
    expect(placedOn(node)).to.be.above(5)
    expect(await shown('s1')).to.deep.equal({ health: 'up', reason: '' })
  })

  it('probes a node that clients cannot reach, and suspects it while it does not answer, despite its heartbeats', async () => {
    const node = world.node(1)
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    const report = (): Promise<void> => world.control.reportReplica({ chunk, disk: node.disk, code: 'UNAVAILABLE' })
    await report()
    await world.advance(5000)
    expect(await shown('s1')).to.deep.equal({ health: 'up', reason: '' })
    node.unreachable = true
    await report()
    await world.until('it is suspected', async () => (await shown('s1')).health === 'suspected', 5000)
    expect(await shown('s1')).to.include({ reason: 'sends heartbeats, but is unreachable at its address' })
    expect(placedOn(node)).to.equal(0)
    await world.advance(30_000)
    expect((await shown('s1')).health).to.equal('suspected')
    expect(world.copied).to.deep.equal([])
    node.unreachable = false
    await world.until('it is up', async () => (await shown('s1')).health === 'up', 5000)
  })

  it('fences no node when the leader itself was paused for a minute', async () => {
    await world.advance(2000)
    world.clock.advance(60_000)
    await world.advance(2000)
    expect(world.events('node suspected').concat(world.events('node down'))).to.deep.equal([])
    expect(world.events('this leader did not run for a while')).to.have.length(1)
  })
})
