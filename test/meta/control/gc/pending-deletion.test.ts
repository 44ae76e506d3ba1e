/** Replicas pending deletion that turn out to be the last intact ones, on the real state machine. */

import { expect } from 'chai'
import { FakeNode, hex } from '../fake-node.ts'
import { ControlWorld } from '../world.ts'

const waits = { waitDegradedMs: 0, waitAtRiskMs: 0, stopGraceMs: 0, copiesMax: 8, copiesPerNode: 4, stormMs: 0 }

describe('controllers: a replica pending deletion', () => {
  let world: ControlWorld
  let chunk: number

  afterEach(() => world.stopWithoutErrors())

  /** The chunk moves from s1 to s3; s1 is killed before it deletes its copy. */
  const giveUp = async (before: () => Promise<void> = () => Promise.resolve()): Promise<void> => {
    world = await ControlWorld.make(['a', 'b', 'a'], { repair: waits }, 2)
    await world.propose({ kind: 'createBucket', name: 'pets', commitId: hex(7) })
    chunk = (await world.put({ cat: [[1, 2]] }, undefined, 2))[0] ?? 0
    await before()
    world.node(1).deleteMs = 30_000
    await direct('s1', 'drain')
    await world.until('ordered away', () => world.node(1).orders.includes(`delete ${chunk}`))
    world.node(1).kill()
    world.node(1).deleteMs = 0
    world.node(1).orders.length = 0
    await world.until('down', async () => (await world.machine.queries.disk(1))?.live === false)
  }
  const direct = (node: string, action: 'drain' | 'remove') =>
    world.control.directNode({ node, action, forMs: 0, disk: 0, force: false })
  const why = async (): Promise<ReturnType<typeof world.control.whyChunk>> => {
    const record = await world.machine.queries.chunk(chunk)
    if (record === undefined) throw new Error('the chunk is known')
    return world.control.whyChunk(chunk, record)
  }
  const lose = async (how: 'rot' | 'new disks' | 'death'): Promise<void> => {
    for (const node of [world.node(2), world.node(3)]) {
      if (how === 'rot') {
        node.chunks.set(chunk, 'quarantined')
        node.corrupt = [{ chunk, disk: node.disk, finding: 'block 7 differs' }]
        continue
      }
      node.kill()
      if (how === 'new disks') node.swapDisk()
    }
    await world.until('lost', async () => (await world.control.status()).chunks.lost === 1)
    if (how === 'new disks') for (const node of [world.node(2), world.node(3)]) node.restart()
  }

  for (const how of ['rot', 'new disks'] as const) {
    it(`is the repair source when the others are lost by ${how}, and is deleted then`, async () => {
      await giveUp()
      await lose(how)
      expect((await why()).summary).to.equal(
        'no available replica: the chunk is readable again when one of its disks returns',
      )
      world.node(1).restart()
      await world.until('whole', async () => (await world.copiesOf(chunk)).join() === 's2,s3')
      await world.until('deleted', () => !world.node(1).chunks.has(chunk))
      expect((await world.control.status()).chunks).to.include({ lost: 0, full: 1 })
    })
  }

  it('is not deleted until the others are verified, since they may be silently corrupt', async () => {
    await giveUp()
    for (const node of [world.node(2), world.node(3)]) node.chunks.set(chunk, 'bad')
    world.node(1).restart()
    await world.until('found', async () => (await world.control.scrubStatus()).found === 2)
    await world.until('whole', async () => (await world.copiesOf(chunk)).join() === 's2,s3')
    for (const node of [world.node(2), world.node(3)]) expect(node.chunks.get(chunk)).to.equal('good')
  })

  it('is reported everywhere as the last replica, not as a loss, while no node can take another', async () => {
    await giveUp()
    await lose('death')
    world.node(1).restart()
    await world.until('there', async () => (await world.control.status()).chunks.lost === 0)
    await world.advance(2000)
    const { verdict, canLose, chunks, codes } = await world.control.status()
    expect({ verdict, canLose, ...chunks }).to.include({
      verdict: 'at-risk',
      canLose: 0,
      lost: 0,
      lastCopy: 1,
      full: 0,
    })
    expect(codes[0]?.summary).to.equal(
      '1 chunk with one replica left; no node can take another replica for 1 of them: add a node or bring one back',
    )
    const repair = await world.control.repairStatus()
    expect(repair).to.include({ lost: 0, ruined: 0, short: 1, lastCopies: 1 })
    expect(repair.repair?.parked).to.deep.equal({ 'no-target': 1 })
    expect(await why()).to.include({
      need: 'last-copy',
      state: 'parked',
      reason: 'no-target',
      summary: 'no other node can hold a replica: add a node or bring one back, or replace a failed disk',
    })
    for (const deep of [false, true]) {
      expect(await world.control.checkChunks(0, deep)).to.include({ short: 1, lost: 0, ruined: 0 })
    }
    const objects = await world.control.checkObjects({ bucket: '', key: '', page: 0, offset: 0, named: [] } as never)
    expect(objects).to.deep.include({ objects: 1, damage: [] })
    const incidents = await world.machine.queries.incidentsFrom(0, 100)
    expect(incidents.map(({ record }) => [record.chunksLost, record.closedMs])).to.deep.equal([
      [0, 0],
      [0, 0],
      [0, 0],
    ])
    world.node(1).chunks.set(chunk, 'bad')
    expect(await world.control.checkChunks(0, true)).to.include({ short: 0, lost: 1 })
  })

  it('is kept until a node joins if there is no other target, also across a leader change', async () => {
    await giveUp()
    await lose('death')
    world.node(1).restart()
    await world.advance(60_000)
    expect((await why()).worth?.[0]?.reason).to.equal(
      'pending deletion: kept as a repair source until there are enough other replicas',
    )
    expect(await direct('s1', 'remove')).to.deep.include({ done: false })
    world.resign()
    await world.settle()
    world.back()
    world.node(1).attach()
    await world.advance(60_000)
    expect(world.node(1).orders.filter((order) => order.startsWith('delete'))).to.deep.equal([])
    const joined = new FakeNode(world, 4, 'b')
    world.nodes.push(joined)
    joined.attach()
    await world.until('copied', async () => (await world.copiesOf(chunk)).join() === 's4', 5000)
  })

  it('is deleted when one other replica is left and its disk is the only target for the second', async () => {
    await giveUp()
    world.node(3).kill()
    world.node(1).restart()
    await world.control.directNode({ node: 's1', action: 'activate', forMs: 0, disk: 0, force: false })
    await world.until('copied again', async () => (await world.copiesOf(chunk)).join() === 's1,s2')
  })

  it('is no longer listed once it is missing from the disk', async () => {
    await giveUp()
    await lose('death')
    world.node(1).chunks.delete(chunk)
    world.node(1).restart()
    await world.until('not listed', async () => {
      const replicas = (await world.machine.queries.chunk(chunk))?.replicas ?? []
      return !replicas.some(({ state }) => state === 'deleting')
    })
  })

  it('is not trusted after corruption was found on its disk, because corrupt replicas are marked for deletion too', async () => {
    await giveUp(async () => {
      const [other = 0] = await world.put({ dog: [[1, 2]] }, undefined, 2)
      const { disk, generation } = world.node(1)
      const finding = 'block 1 differs'
      await world.propose({
        kind: 'replicas',
        changes: [{ chunk: other, disk, generation, change: 'corrupt', finding }],
      })
    })
    world.node(2).kill()
    world.node(3).kill()
    await world.until('lost', async () => (await why()).need === 'lost')
    world.node(1).restart()
    await world.until('up', async () => (await world.machine.queries.disk(1))?.reconciled === true)
    await world.advance(5000)
    expect((await why()).need).to.equal('lost')
    expect((await world.control.status()).chunks.lost).to.be.at.least(1)
  })
})
