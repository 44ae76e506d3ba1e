/** Balancing moves chunks off a disk that is fuller than the others. It copies first, and moves no more than needed. */

import { expect } from 'chai'
import { FakeNode } from '../fake-node.ts'
import { ControlWorld } from '../world.ts'

const gib = 1024 ** 3

describe('controllers: balance', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  it('moves chunks off the full disk until it matches the others, and never has too few replicas', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], {}, 2)
    const lease = await world.lease()
    const chunks: number[] = []
    for (let i = 0; i < 40; i++) chunks.push(await world.chunk(lease, i, 2, [1, 2]))
    for (const node of world.nodes) node.usedBytes = node === world.node(1) ? 50 * gib : 10 * gib
    await world.advance(5000)
    expect(world.copied).to.deep.equal([])
    await world.propose({ kind: 'setBalance', tolerance: 5 })
    let least = 2
    await world.until('all have left', async () => {
      for (const chunk of chunks) least = Math.min(least, (await world.copiesOf(chunk)).length)
      return (await world.machine.queries.diskChunks(1, 0, 100)).length === 0
    })
    expect(least).to.equal(2)
    // Each chunk kept its other replica and its second zone.
    for (const chunk of chunks) expect(await world.copiesOf(chunk)).to.deep.equal(['s2', 's3'])
    await world.until('noted', async () => (await world.control.balanceStatus()).moving === 0, 3000)
    expect(await world.control.balanceStatus()).to.include({ tolerance: 5, movedBytes: 40_000 })
  })

  it('does not count the files of other programs as something to move', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], {}, 2)
    const lease = await world.lease()
    for (let i = 0; i < 3; i++) await world.chunk(lease, i, 2, [2, 3])
    for (const number of [1, 2]) world.node(number).usedBytes = 50 * gib
    world.node(2).liveBytes = 3000
    await world.advance(1000)
    const toMove = async () => (await world.control.balanceStatus()).disks?.map(({ toMoveBytes }) => toMoveBytes)
    expect(await toMove()).to.deep.equal([0, 3000, 0, 0])
    const planned = await world.control.balanceStatus(50)
    expect([planned.tolerance, planned.disks?.map(({ toMoveBytes }) => toMoveBytes)]).to.deep.equal([0, [0, 0, 0, 0]])
    await world.propose({ kind: 'setBalance', tolerance: 5 })
    await world.until('have left', async () => (await world.machine.queries.diskChunks(2, 0, 100)).length === 0)
    world.node(2).liveBytes = 0
    await world.advance(1000)
    expect(await toMove()).to.deep.equal([0, 0, 0, 0])
  })

  it('reports the new state to the caller that switched it on or off', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'], {}, 2)
    await world.propose({ kind: 'setBalance', tolerance: 7 })
    expect((await world.control.balanceStatus()).tolerance).to.equal(7)
    await world.propose({ kind: 'setBalance', tolerance: 0 })
    expect((await world.control.balanceStatus()).tolerance).to.equal(0)
  })

  it('moves nothing while chunks are under-replicated, and stops when it is switched off', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'], {}, 2)
    const lease = await world.lease()
    for (let i = 0; i < 10; i++) await world.chunk(lease, i, 1, [1])
    const short = await world.chunk(lease, 20, 3, [1, 2])
    for (const node of world.nodes) node.usedBytes = node === world.node(1) ? 90 * gib : gib
    world.node(3).kill()
    await world.until('down', async () => (await world.machine.queries.disk(3))?.live === false)
    await world.propose({ kind: 'setBalance', tolerance: 5 })
    await world.advance(10_000)
    expect(world.copied).to.deep.equal([])
    await world.propose({ kind: 'setBalance', tolerance: 0 })
    world.node(3).restart()
    await world.until('whole', async () => (await world.copiesOf(short)).length === 3)
    await world.advance(10_000)
    expect(world.copied).to.deep.equal([short])
  })

  it('uses a new node when nothing could be moved because all other nodes have a replica', async () => {
    world = await ControlWorld.make(['a', 'b', 'c'], {}, 2)
    const lease = await world.lease()
    for (let i = 0; i < 10; i++) await world.chunk(lease, i, 3, [1, 2, 3])
    for (const node of world.nodes) node.usedBytes = node === world.node(1) ? 50 * gib : 10 * gib
    await world.advance(1000)
    await world.propose({ kind: 'setBalance', tolerance: 5 })
    await world.advance(10_000)
    expect(world.copied).to.deep.equal([])
    const late = new FakeNode(world, 4, 'a')
    world.nodes.push(late)
    late.attach()
    await world.until('all have left', async () => (await world.machine.queries.diskChunks(1, 0, 100)).length === 0)
    expect(world.copied).to.have.length(10)
  })

  it('moves nothing off the only node of a zone until another node joins it', async () => {
    world = await ControlWorld.make(['a', 'a', 'b'], {}, 2)
    const lease = await world.lease()
    for (let i = 0; i < 10; i++) await world.chunk(lease, i, 2, [1, 3])
    world.node(3).usedBytes = 50 * gib
    await world.advance(1000)
    const toMove = async () => (await world.control.balanceStatus()).disks?.map(({ toMoveBytes }) => toMoveBytes)
    expect(await toMove()).to.deep.equal([0, 0, 0])
    await world.propose({ kind: 'setBalance', tolerance: 5 })
    await world.advance(5000)
    expect(await world.control.balanceStatus()).to.include({ moving: 0, leftBytes: 0 })
    const late = new FakeNode(world, 4, 'b')
    world.nodes.push(late)
    late.attach()
    await world.until('all have left', async () => (await world.machine.queries.diskChunks(3, 0, 100)).length === 0)
  })

  it('neither moves nor queues chunks of the fuller nodes of a zone that has one replica of each', async () => {
    world = await ControlWorld.make(['a', 'a', 'a', 'b', 'b'], {}, 2)
    const lease = await world.lease()
    for (let i = 0; i < 10; i++) await world.chunk(lease, i, 3, [1 + (i % 3), 1 + ((i + 1) % 3), 4 + (i % 2)])
    for (const number of [4, 5]) world.node(number).usedBytes = 50 * gib
    for (const number of [1, 2, 3]) world.node(number).usedBytes = (200 / 3) * gib
    for (const node of world.nodes) node.capacityBytes = (node.zone === 'a' ? 1000 : 100) * gib
    await world.advance(1000)
    const toMove = async () => (await world.control.balanceStatus()).disks?.map(({ toMoveBytes }) => toMoveBytes)
    expect(await toMove()).to.deep.equal([0, 0, 0, 0, 0])
    await world.propose({ kind: 'setBalance', tolerance: 5 })
    await world.advance(5000)
    expect(await world.control.balanceStatus()).to.include({ moving: 0, leftBytes: 0 })
    expect((await world.control.repairStatus()).repair?.parked).to.deep.equal({})
  })

  it('moves only chunks that stay in as many zones', async () => {
    world = await ControlWorld.make(['a', 'a', 'a', 'b', 'b'], {}, 2)
    const lease = await world.lease()
    const once: number[] = []
    const twice: number[] = []
    for (let i = 0; i < 70; i++) once.push(await world.chunk(lease, i, 3, [1, 2, 4]))
    for (let i = 0; i < 5; i++) twice.push(await world.chunk(lease, 100 + i, 3, [1, 4, 5]))
    for (const node of world.nodes) node.usedBytes = (node.zone === 'a' ? 10 : 60) * gib
    await world.advance(1000)
    await world.propose({ kind: 'setBalance', tolerance: 5 })
    await world.until('the others are copied', () => world.copied.length === 5, 20_000)
    expect([...world.copied].sort((a, b) => a - b)).to.deep.equal(twice)
    expect((await world.control.repairStatus()).repair?.parked).to.deep.equal({})
    for (const chunk of once) expect(await world.copiesOf(chunk)).to.deep.equal(['s1', 's2', 's4'])
  })

  it('skips unreferenced chunks, which are deleted anyway', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], { gcGraceMs: 900_000 }, 2)
    const lease = await world.lease()
    const garbage: number[] = []
    for (let i = 0; i < 70; i++) garbage.push(await world.chunk(lease, i, 2, [1, 2]))
    for (const chunk of garbage) await world.propose({ kind: 'unpinChunk', chunk })
    const chunk = await world.chunk(lease, 100, 2, [1, 2])
    await world.propose({ kind: 'setBalance', tolerance: 5 })
    world.node(1).usedBytes = 50 * gib
    await world.until('has left', async () => !(await world.copiesOf(chunk)).includes('s1'), 20_000)
    expect(world.copied).to.deep.equal([chunk])
  })

  it('does not count as moved what was deleted meanwhile', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], { gcGraceMs: 5000 }, 2)
    const chunk = await world.chunk(await world.lease(1000), 0, 2, [1, 2])
    for (const node of world.nodes) node.copyCode = 'OVERLOADED'
    world.node(1).usedBytes = 50 * gib
    await world.propose({ kind: 'setBalance', tolerance: 5 })
    await world.until('on the move', async () => (await world.control.balanceStatus()).moving === 1, 5000)
    await world.propose({ kind: 'unpinChunk', chunk })
    await world.until('let go', async () => (await world.control.balanceStatus()).moving === 0, 30_000)
    expect((await world.control.balanceStatus()).movedBytes).to.equal(0)
  })

  it('moves chunks as soon as a disk is fuller than the others, also after it has found them even', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], {}, 2)
    const lease = await world.lease()
    for (let i = 0; i < 10; i++) await world.chunk(lease, i, 2, [1, 2])
    await world.propose({ kind: 'setBalance', tolerance: 5 })
    await world.advance(5000)
    expect(world.copied).to.deep.equal([])
    world.node(1).usedBytes = 50 * gib
    await world.until('all have left', async () => (await world.machine.queries.diskChunks(1, 0, 100)).length === 0)
  })
})
