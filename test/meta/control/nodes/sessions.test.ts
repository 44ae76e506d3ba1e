/** Reordered registrations of one node: the newer one wins. */

import { expect } from 'chai'
import { limits } from '../../../../src/model/limits.ts'
import { FakeNode, hex } from '../fake-node.ts'
import { ControlWorld } from '../world.ts'

describe('controllers: registrations', () => {
  let world: ControlWorld

  afterEach(() => world.stop())

  const secondDisk = async (): Promise<boolean | undefined> => (await world.machine.queries.disk(3))?.live

  it('keeps a new disk when an older registration arrives late', async () => {
    world = await ControlWorld.make(['a', 'b'])
    const node = world.node(1)
    node.registerMs = 1000
    node.attach()
    node.registerMs = 0
    node.blankDiskId = hex(0xd_0001)
    node.attach()
    await world.settle()
    expect(await secondDisk()).to.equal(true)
    await world.advance(3000)
    expect(await secondDisk()).to.equal(true)
    expect(node.attached).to.equal(true)
  })

  for (const counts of [true, false]) {
    it(`keeps it when the older registration takes longer, for a node that ${counts ? 'counts' : 'does not count'} them`, async () => {
      world = await ControlWorld.make(['a', 'b'], {}, 2)
      const node = world.node(1)
      node.kill()
      if (!counts) node.registrations = undefined
      node.incarnation = hex(0x101)
      // Newer than the metadata: ids are reserved first.
      node.chunks.set(2 ** 40, 'good')
      node.attach()
      node.chunks.clear()
      node.blankDiskId = hex(0xd_0001)
      node.attach()
      await world.advance(1000)
      expect(await secondDisk()).to.equal(true)
      expect(node.attached).to.equal(true)
    })
  }

  /** A world whose leader finds so many disks. */
  async function worldOf(disks: number): Promise<void> {
    world = await ControlWorld.make(['a', 'b'])
    const { queries } = world.machine
    const [first, second] = await queries.disks()
    if (first === undefined || second === undefined) throw new Error('two disks are registered')
    // To register so many would take seconds.
    const others = Array.from({ length: disks - 2 }, (_, i) => ({
      number: 10 + i,
      record: { ...second.record, id: hex(0xf_0000 + i) },
    }))
    queries.disks = async () => [first, second, ...others]
    world.resign()
    world.back()
  }

  it('enforces the disk limit for simultaneous registrations, and frees the slot of a refused disk', async () => {
    await worldOf(limits.disksMax - 1)
    const refused = new FakeNode(world, 3, 'a'.repeat(64))
    refused.attach()
    await world.settle()
    expect(refused.ended?.code).to.equal('INVALID_ARGUMENT')
    const late = [4, 5, 6].map((number) => new FakeNode(world, number, 'a'))
    for (const node of late) node.attach()
    await world.settle()
    expect(late.map(({ ended }) => ended?.code)).to.deep.equal([undefined, 'OVERLOADED', 'OVERLOADED'])
    expect(late[0]?.attached).to.equal(true)
  })

  it('refuses new disks at the limit, but no known disk', async () => {
    await worldOf(limits.disksMax)
    const late = new FakeNode(world, 3, 'a')
    late.attach()
    world.node(1).restart()
    await world.settle()
    expect(late.ended?.code).to.equal('OVERLOADED')
    expect(late.ended?.message).to.match(/8192 disks.*node remove/)
    expect(world.node(1).attached).to.equal(true)
  })

  it('refuses a node with a copy of a disk that is in use, and leaves the other one alone', async () => {
    world = await ControlWorld.make(['a', 'b'])
    const copy = new FakeNode(world, 3, 'a')
    copy.diskId = world.node(1).diskId
    copy.attach()
    await world.advance(3000)
    expect(copy.ended?.code).to.equal('LOCKED')
    expect(copy.ended?.message).to.include('s1:1')
    expect(world.node(1).attached).to.equal(true)
    expect((await world.machine.queries.disk(1))?.node).to.equal('s1')
  })

  it('sends commands for a moved disk to its new node, also after the old node has gone', async () => {
    world = await ControlWorld.make(['a', 'b'], { gcGraceMs: 1000 })
    const chunk = await world.chunk(await world.lease(1000), 0, 2, [1, 2])
    const other = new FakeNode(world, 3, 'a')
    other.diskId = world.node(1).diskId
    other.chunks.set(chunk, 'good')
    // The view of the disk lags behind.
    const { queries } = world.machine
    const read = queries.disk.bind(queries)
    queries.disk = async (disk) => {
      await new Promise<void>((resolve) => world.clock.after(1000, resolve))
      return read(disk)
    }
    other.attach()
    await world.settle()
    world.node(1).kill()
    await world.advance(5000)
    await world.propose({ kind: 'unpinChunk', chunk })
    await world.until('deleted', () => !other.chunks.has(chunk), 30_000)
  })
})
