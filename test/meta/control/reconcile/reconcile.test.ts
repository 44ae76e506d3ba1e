/** Reconciling returning nodes, leases and deletes: what is trusted, kept and deleted. */

import { expect } from 'chai'
import { ControlWorld } from '../world.ts'

describe('controllers: nodes, leases and deletes', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  async function downAndRepaired(chunks: number): Promise<number[]> {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'])
    const lease = await world.lease()
    const ids: number[] = []
    for (let i = 0; i < chunks; i++) ids.push(await world.chunk(lease, i, 3, [1, 2, 3]))
    world.node(1).kill()
    await world.until('repaired', () => world.copied.length === chunks)
    return ids
  }

  it('trims the surplus of a returning node only after the other replicas are verified', async () => {
    const ids = await downAndRepaired(4)
    world.node(1).restart()
    await world.settle()
    for (const node of world.nodes) node.orders.length = 0
    await world.until('trimmed', async () => {
      const counts = await Promise.all(ids.map((id) => world.machine.queries.chunk(id)))
      return counts.every((record) => record?.replicas.length === 3)
    })
    for (const id of ids) {
      const copies = await world.copiesOf(id)
      expect(copies).to.have.length(3)
      const kept = world.nodes.filter((node) => copies.includes(node.id))
      expect(kept.every((node) => node.chunks.get(id) === 'good')).to.equal(true)
      expect(world.nodes.filter((node) => node.chunks.has(id))).to.have.length(3)
    }
  })

  it('trims nothing when a replica that was to stay turns out to be corrupt', async () => {
    const [id] = await downAndRepaired(1)
    const chunk = id ?? 0
    const fourth = world.nodes.find((node) => node.id === 's4')
    fourth?.chunks.set(chunk, 'bad')
    world.node(2).chunks.set(chunk, 'bad')
    world.node(1).restart()
    await world.until('three good copies', async () => {
      const copies = await world.copiesOf(chunk)
      const good = world.nodes.filter((node) => node.chunks.get(chunk) === 'good').map((node) => node.id)
      return copies.length === 3 && copies.every((copy) => good.includes(copy))
    })
    expect(world.nodes.filter((node) => node.chunks.get(chunk) === 'good').length).to.be.at.least(3)
    expect(world.events('trim was refused')).to.deep.equal([])
  })

  it('leaves the surplus of a returning disk alone until its report is compared', async () => {
    const ids = await downAndRepaired(2)
    for (const node of world.nodes) node.orders.length = 0
    world.node(1).reportDelayMs = 8000
    world.node(1).restart()
    await world.advance(7000)
    expect(world.nodes.flatMap((node) => node.orders)).to.deep.equal(['digest'])
    expect((await world.control.status()).repair.queue?.['surplus']).to.equal(0)
    for (const id of ids) expect((await world.machine.queries.chunk(id))?.replicas).to.have.length(4)
  })

  it('copies nothing when every node starts again and reports at its own pace', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'])
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3])
    for (const node of world.nodes) node.kill()
    for (const [i, node] of world.nodes.entries()) {
      node.reportDelayMs = 2000 * i
      node.restart()
    }
    await world.until('all count', async () => (await world.copiesOf(chunk)).length === 3, 20_000)
    await world.advance(15_000)
    expect(world.copied).to.deep.equal([])
  })

  it('reconciles few disks at once, and does not wait for a stalled report', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b', 'a', 'b', 'a', 'b'])
    for (const node of world.nodes) {
      node.kill()
      node.orders.length = 0
    }
    await world.advance(500)
    for (const node of world.nodes) {
      node.mute = true
      node.restart()
    }
    await world.advance(2000)
    const asked = (): number => world.nodes.filter(({ orders }) => orders.includes('digest')).length
    expect(asked()).to.equal(4)
    await world.until('the others get their turn', () => asked() === 8, 20_000)
  })

  it('does not count a returning disk before its report is compared, and finds what it lost', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const lease = await world.lease()
    const kept = await world.chunk(lease, 0, 3, [1, 2, 3])
    const gone = await world.chunk(lease, 1, 3, [1, 2, 3])
    world.node(1).kill()
    await world.until('down', () => world.events('node down').length === 1, 3000)
    world.node(1).chunks.delete(gone)
    world.node(1).mute = true
    world.node(1).restart()
    await world.settle()
    expect(world.control.replicaState(world.node(1).disk, 'current')).to.equal('stale')
    expect(await world.copiesOf(kept)).to.deep.equal(['s2', 's3'])
    world.node(1).mute = false
    world.node(1).kill()
    world.node(1).restart()
    await world.until('reconciled', async () => (await world.copiesOf(kept)).length === 3, 5000)
    await world.until('repaired', async () => (await world.copiesOf(gone)).length === 3, 15_000)
    expect(world.copied.filter((chunk) => chunk === gone)).to.have.length(1)
    expect(world.copied).to.not.include(kept)
  })

  /**
   * Loses the second node while the disk of the first is still reporting, which takes 8 s plus 5 s per lost chunk.
   * Returns a chunk that is on that disk, and those that are not.
   */
  async function secondLoss(lost: number): Promise<{ readonly kept: number; readonly gone: readonly number[] }> {
    const waits = { waitDegradedMs: 600_000, waitAtRiskMs: 600_000, stopGraceMs: 0 }
    const repair = { ...waits, copiesMax: 8, copiesPerNode: 4, stormMs: 1_800_000 }
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], { repair })
    let kept = 0
    const gone: number[] = []
    for (let i = 0; i < lost; i++) {
      gone.push(await world.chunk(await world.lease(), 0, 3, [1, 2, 3]))
      // Interleaved, so that each is looked up separately.
      kept = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    }
    const [first, second] = [world.node(1), world.node(2)]
    first.kill()
    for (const chunk of gone) first.chunks.delete(chunk)
    first.reportDelayMs = 8000
    first.checkAnswerMs = 5000
    first.restart()
    await world.advance(7500)
    second.kill()
    return { kept, gone }
  }

  it('copies the last replicas that a returning disk lost, but not those that it is about to report', async () => {
    const { kept, gone } = await secondLoss(1)
    await world.until('compared', async () => (await world.machine.queries.disk(1))?.reconciled === true, 15_000)
    await world.until('repaired', () => gone.every((chunk) => world.copied.includes(chunk)), 5000)
    await world.advance(20_000)
    expect(world.copied).to.not.include(kept)
  })

  it('copies last replicas if a returning disk is still reporting after 30 s', async () => {
    const { kept } = await secondLoss(8)
    await world.advance(21_000)
    expect(world.copied).to.not.include(kept)
    await world.until('copied', () => world.copied.includes(kept), 5000)
    expect((await world.machine.queries.disk(1))?.reconciled).to.equal(false)
  })

  it('repairs the chunks of a returning disk that cannot report, and places nothing new there', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'])
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    world.node(1).indexCode = 'IO'
    world.node(1).kill()
    world.node(1).restart()
    await world.until('it does not count', async () => (await world.copiesOf(chunk)).length === 2)
    await world.until('repaired', async () => (await world.copiesOf(chunk)).length === 3)
    expect(await world.copiesOf(chunk)).to.deep.equal(['s2', 's3', 's4'])
    const placed = (): Set<number> => {
      const { placements } = world.control.place({ chunks: 50, copies: 3, chunkBytes: 1000 })
      return new Set(placements?.flatMap(({ disks }) => disks ?? []))
    }
    expect([...placed()]).to.have.members([2, 3, 4])
    world.node(1).indexCode = ''
    await world.until('it counts again', async () => (await world.machine.queries.disk(1))?.reconciled === true)
    expect([...placed()]).to.have.members([1, 2, 3, 4])
  })

  it('lists nothing of an unchanged disk, and only the differing range of one that lost a chunk', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const [first, second] = [await world.lease(), await world.lease()]
    const kept = await world.chunk(first, 0, 3, [1, 2, 3])
    const gone = await world.chunk(second, 0, 3, [1, 2, 3])
    const returns = async (): Promise<string[]> => {
      world.node(1).kill()
      const known = world.events('node down').length
      await world.until('down', () => world.events('node down').length > known)
      world.node(1).orders.length = 0
      world.node(1).restart()
      await world.until('it counts', async () => (await world.copiesOf(kept)).length === 3)
      return [...world.node(1).orders]
    }
    expect(await returns()).to.deep.equal(['digest'])
    world.node(1).chunks.delete(gone)
    expect((await returns()).slice(0, 3)).to.deep.equal(['digest', `report ${second}`, `check ${gone}`])
    await world.until('repaired', async () => (await world.copiesOf(gone)).length === 3)
    world.node(1).digests = false
    expect((await returns()).slice(0, 2)).to.deep.equal(['digest', 'report 0'])
  })

  it('reconciles a disk again after an unidentified loss, and after each scrub pass', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3])
    const node = world.node(1)
    const scrub = { state: 'running', pass: 2, finishedMs: 1000, direct: true }
    node.scrub = scrub
    await world.advance(1000)
    node.orders.length = 0
    /** Removes a chunk. Its repair after `said` proves that the loss was detected. */
    const returns = async (said: () => void): Promise<void> => {
      node.chunks.delete(chunk)
      await world.advance(5000)
      expect(node.orders).to.deep.equal([])
      said()
      await world.until('copied again', () => node.chunks.has(chunk), 5000)
      expect(node.orders.splice(0).slice(0, 3)).to.deep.equal(['digest', `report ${lease}`, `check ${chunk}`])
      await world.until('counted again', async () => (await world.copiesOf(chunk)).length === 3, 5000)
    }
    await returns(() => (node.unnamedLosses = 1))
    await returns(() => (node.scrub = { ...scrub, pass: 3, finishedMs: 2000 }))
    expect(world.events('disk does not count')).to.deep.equal([])
  })

  it('reconciles a disk again when a newer stream of its node interrupted the reconciliation', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    const node = world.node(1)
    node.chunks.delete(chunk)
    node.mute = true
    node.unnamedLosses = 1
    await world.until('asked', () => node.orders.includes('digest'), 5000)
    node.mute = false
    node.attach()
    await world.until('copied again', () => node.chunks.has(chunk), 5000)
  })

  it('reconciles a disk only once more, however many losses it reports meanwhile', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const node = world.node(1)
    node.reportDelayMs = 4000
    for (let losses = 0; losses < 20; losses++) {
      node.unnamedLosses++
      await world.advance(500)
    }
    await world.advance(30_000)
    expect(node.orders.filter((order) => order === 'digest')).to.have.length.within(2, 4)
  })

  it('keeps unknown chunks while their lease is open and deletes them after its expiry', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const lease = await world.lease(30_000)
    const committed = await world.chunk(lease, 0, 3, [1, 2, 3])
    const orphan = lease + 1
    world.node(1).chunks.set(orphan, 'good')
    world.node(2).chunks.set(orphan, 'good')
    world.node(1).kill()
    await world.settle()
    world.node(1).restart()
    await world.advance(10_000)
    expect(world.node(1).orders).to.include(`report ${lease}`)
    expect(world.node(1).chunks.has(orphan)).to.equal(true)
    await world.until('deleted', () => !world.node(1).chunks.has(orphan) && !world.node(2).chunks.has(orphan))
    expect(world.clock.monotonicMs()).to.be.at.least(30_000)
    await world.until('forgotten', async () => (await world.machine.queries.lease(lease)) === undefined)
    expect(await world.copiesOf(committed)).to.have.length(3)
    expect(world.node(3).orders.some((order) => order.startsWith('delete'))).to.equal(false)
  })

  it('delays a sweep for a live disk whose node is down', async () => {
    world = await ControlWorld.make(['a', 'b'], { health: { heartbeatMs: 500, suspectMs: 3000, downMs: 600_000 } })
    const lease = await world.lease(1000)
    const orphan = lease + 9
    world.node(2).chunks.set(orphan, 'good')
    world.node(2).cut()
    await world.advance(20_000)
    expect((await world.machine.queries.lease(lease))?.open).to.equal(false)
    world.node(2).attach()
    await world.until('deleted', () => !world.node(2).chunks.has(orphan), 20_000)
    await world.until('forgotten', async () => (await world.machine.queries.lease(lease)) === undefined, 20_000)
  })

  it('adopts a replica that was about to be deleted when all others are lost meanwhile', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const lease = await world.lease(1000)
    const chunk = await world.chunk(lease, 0, 2, [1, 2])
    const other = await world.chunk(lease, 1, 1, [3])
    await world.advance(2000)
    world.node(3).deleteMs = 10_000
    await world.propose({ kind: 'unpinChunk', chunk: other })
    await world.until('another chunk is being deleted', () => world.node(3).orders.includes(`delete ${other}`), 120_000)
    world.node(3).chunks.set(chunk, 'good')
    world.node(3).unnamedLosses++
    await world.advance(1000)
    world.node(1).kill()
    world.node(2).kill()
    await world.until('the last copy counts', async () => (await world.copiesOf(chunk)).length === 1, 30_000)
    expect(world.node(3).chunks.get(chunk)).to.equal('good')
  })

  it('keeps an unlisted replica until the listed ones are verified, and adopts it if they are corrupt', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'])
    const lease = await world.lease(1000)
    const [sound, rotten] = [await world.chunk(lease, 0, 2, [1, 2]), await world.chunk(lease, 1, 2, [1, 2])]
    // Written late in place of a slow replica, so no commit named it.
    for (const chunk of [sound, rotten]) world.node(3).chunks.set(chunk, 'good')
    // These have not been read since.
    for (const number of [1, 2]) world.node(number).chunks.set(rotten, 'bad')
    await world.until('deleted', () => !world.node(3).chunks.has(sound), 30_000)
    const reads = [1, 2].map((number) =>
      world
        .node(number)
        .orders.filter((order) => order.startsWith('verify '))
        .join(),
    )
    for (const read of reads) expect(read).to.include(String(sound))
    await world.until('two good copies', async () => (await world.copiesOf(rotten)).length === 2, 60_000)
    const copies = await world.copiesOf(rotten)
    for (const node of world.nodes) if (copies.includes(node.id)) expect(node.chunks.get(rotten)).to.equal('good')
  })

  it('leaves chunks alone that are newer than every lease', async () => {
    world = await ControlWorld.make(['a', 'b'])
    const foreign = 2 ** 40
    world.node(1).chunks.set(foreign, 'good')
    world.node(1).kill()
    world.node(1).restart()
    await world.advance(5000)
    expect(world.node(1).chunks.has(foreign)).to.equal(true)
    expect(world.events('chunks newer than the metadata are kept')).to.have.length(1)
  })

  it('reclaims an unpinned chunk after its grace and the end of its lease, and forgets it', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const lease = await world.lease(5000)
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3])
    await world.advance(10_000)
    await world.propose({ kind: 'unpinChunk', chunk })
    await world.advance(50_000)
    expect(world.node(1).chunks.has(chunk)).to.equal(true)
    await world.until('deleted', () => world.nodes.every((node) => !node.chunks.has(chunk)), 30_000)
    await world.until('forgotten', async () => (await world.machine.queries.chunk(chunk)) === undefined, 5000)
  })

  it('reclaims also after the clock was a year ahead', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const lease = await world.lease(5000)
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3])
    await world.advance(10_000)
    world.clock.wallOffsetMs = 365 * 24 * 3_600_000
    await world.propose({ kind: 'unpinChunk', chunk })
    world.clock.wallOffsetMs = 0
    // The cluster's time goes at half speed until the clocks have caught up.
    await world.until('deleted', () => world.nodes.every((node) => !node.chunks.has(chunk)), 200_000)
  })

  it('deletes what a disk still holds when it returns after the reclaim', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const lease = await world.lease(5000)
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3])
    await world.advance(10_000)
    world.node(3).kill()
    await world.propose({ kind: 'unpinChunk', chunk })
    await world.advance(70_000)
    expect(world.node(1).chunks.has(chunk)).to.equal(false)
    expect(world.node(3).chunks.has(chunk)).to.equal(true)
    world.node(3).restart()
    await world.until('deleted', () => !world.node(3).chunks.has(chunk), 10_000)
    await world.until('forgotten', async () => (await world.machine.queries.chunk(chunk)) === undefined, 5000)
  })

  it('compares a report of many pages while it asks the node about what is absent', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'])
    const lease = await world.lease()
    const ids: number[] = []
    for (let i = 0; i < 100; i++) ids.push(await world.chunk(lease, i, 3, [1, 2, 3]))
    const gone = ids.filter((_id, i) => i % 7 === 0)
    world.node(1).kill()
    for (const id of gone) world.node(1).chunks.delete(id)
    world.node(1).pageIds = 1
    world.node(1).restart()
    await world.until('reconciled', () => world.events('disk reconciled').length === 1, 5000)
    expect(world.events('node down')).to.deep.equal([])
    expect(world.events('disk reconciled').at(-1)?.fields['missing']).to.equal(gone.length)
    await world.until('repaired', async () => {
      const copies = await Promise.all(ids.map((id) => world.copiesOf(id)))
      return copies.every((list) => list.length === 3)
    })
  })

  it('fences a node that registered again and died before its first heartbeat', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    world.node(1).kill()
    await world.until('down', async () => (await world.machine.queries.disk(1))?.live === false, 3000)
    world.node(1).silent = true
    world.node(1).restart()
    await world.until('registered', async () => (await world.machine.queries.disk(1))?.live === true, 1000)
    world.node(1).kill()
    await world.until('down again', async () => (await world.machine.queries.disk(1))?.live === false, 15_000)
    const lease = await world.lease(1000)
    await world.until('swept', async () => (await world.machine.queries.lease(lease)) === undefined, 20_000)
  })

  it('marks a node up at its first heartbeat, however long after its registration', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    world.node(1).kill()
    await world.until('down', async () => (await world.machine.queries.disk(1))?.live === false, 3000)
    world.node(1).silent = true
    world.node(1).restart()
    await world.advance(1000)
    expect((await world.control.status()).nodes[0]?.health).to.equal('suspected')
    world.node(1).wake()
    await world.advance(1000)
    expect((await world.control.status()).nodes[0]?.health).to.equal('up')
    expect(world.control.place({ chunks: 1, copies: 3, chunkBytes: 1000 }).disks).to.have.length(3)
  })

  it('has a node register again that was fenced before its first heartbeat', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    world.node(1).kill()
    world.node(1).silent = true
    world.node(1).restart()
    await world.settle()
    await world.propose({ kind: 'nodeDown', node: 's1', incarnation: world.node(1).incarnation })
    await world.settle()
    world.node(1).wake()
    await world.until('told', () => world.node(1).ended?.code === 'FENCED', 2000)
    world.node(1).attach()
    await world.until('counts', async () => (await world.machine.queries.disk(1))?.reconciled === true, 3000)
    expect((await world.control.status()).nodes[0]?.health).to.equal('up')
  })

  it('ends the stream of a node whose disks another node has registered', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'])
    const [first] = await world.machine.queries.nodes()
    const disk = await world.machine.queries.disk(1)
    if (first === undefined || disk === undefined) throw new Error('node s1 is not registered')
    const { addresses, zone } = first.record
    const { id, state, capacityBytes, usedBytes } = disk
    const disks = [{ id, state, capacityBytes, usedBytes }]
    await world.propose({ kind: 'registerNode', node: 's1', addresses, zone, incarnation: 'e'.repeat(32), disks })
    await world.settle()
    expect(world.node(1).ended?.code).to.equal('FENCED')
    world.node(1).attach()
    await world.until('counts', async () => {
      const now = await world.machine.queries.disk(1)
      return now?.reconciled === true && now.generation === world.node(1).generation
    })
  })

  it('refuses a node of another cluster and one that has seen a later term', async () => {
    world = await ControlWorld.make(['a', 'b'])
    const [first, second] = [world.node(1), world.node(2)]
    first.cut()
    second.cut()
    await world.settle()
    first.clusterId = 'f'.repeat(32)
    first.attach()
    second.termSeen = 2
    second.attach()
    await world.settle()
    expect(first.ended?.code).to.equal('WRONG_CLUSTER')
    expect(second.ended?.code).to.equal('NOT_LEADER')
    expect(first.attached || second.attached).to.equal(false)
  })

  it('ends every stream with the address of the leader when it steps down', async () => {
    world = await ControlWorld.make(['a'])
    world.resign()
    await world.settle()
    expect(world.node(1).ended?.code).to.equal('NOT_LEADER')
    expect(world.node(1).ended?.details.leader).to.deep.equal(['elsewhere:1'])
    expect(() => world.control.place({ chunks: 1, copies: 1 })).to.throw('is not the leader')
  })
})
