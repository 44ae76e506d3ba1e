/** Maintenance, draining and removal of storage nodes, by the controllers on the real state machine. */

import { expect } from 'chai'
import type { NodeAction } from '../../../../src/meta/control/placement/node-actions.ts'
import { ControlWorld } from '../world.ts'

const waits = {
  waitDegradedMs: 1000,
  waitAtRiskMs: 500,
  stopGraceMs: 20_000,
  copiesMax: 8,
  copiesPerNode: 4,
  stormMs: 0,
}

describe('controllers: node modes', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  const make = async (zones: readonly string[]): Promise<void> => {
    world = await ControlWorld.make(zones, { repair: waits }, 2)
  }
  const direct = (node: string, action: NodeAction, more: { forMs?: number; force?: boolean; disk?: number } = {}) =>
    world.control.directNode({ node, action, forMs: 0, disk: 0, force: false, ...more })
  const listed = async (disk: number) =>
    (await world.machine.queries.diskChunks(disk, 0, 100)).map(({ chunk }) => chunk)

  it('drains a node by copying first and deleting afterwards, while it keeps serving', async () => {
    await make(['a', 'b', 'a', 'b'])
    const lease = await world.lease()
    const chunks: number[] = []
    for (let i = 0; i < 20; i++) chunks.push(await world.chunk(lease, i, 3, [1, 2, 3]))
    expect(await direct('s1', 'drain')).to.deep.include({ done: true })
    let least = 3
    await world.until('drained', async () => {
      for (const chunk of chunks) least = Math.min(least, (await world.copiesOf(chunk)).length)
      return (await listed(1)).length === 0
    })
    expect(least).to.equal(3)
    for (const chunk of chunks) expect(await world.copiesOf(chunk)).to.deep.equal(['s2', 's3', 's4'])
    expect([...world.node(1).chunks.keys()]).to.deep.equal([])
    expect(await direct('s1', 'remove')).to.deep.include({ done: true })
    await world.until('forgotten', async () => (await world.machine.queries.disk(1)) === undefined)
    expect((await world.control.status()).nodes.map((node) => node.id)).to.deep.equal(['s2', 's3', 's4'])
  })

  it('drains a node while another is in maintenance, whose replicas are available again when it returns', async () => {
    await make(['a', 'b', 'a', 'b', 'a'])
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    expect((await direct('s1', 'maintenance', { forMs: 3600_000 })).done).to.equal(true)
    world.node(1).leave()
    await world.advance(15_000)
    expect(world.copied).to.deep.equal([])
    const { done, impact } = await direct('s2', 'drain')
    expect({ done, moveBytes: impact?.moveBytes }).to.deep.equal({ done: true, moveBytes: 2000 })
    await world.until('drained', async () => (await listed(2)).length === 0, 15_000)
    expect(await world.copiesOf(chunk)).to.deep.equal(['s3', 's4', 's5'])
    world.node(1).restart()
    await world.until('none too many', async () => (await world.machine.queries.chunk(chunk))?.replicas.length === 3)
  })

  it('does not start a drain that cannot finish, unless forced', async () => {
    await make(['a', 'b', 'a'])
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    expect(await direct('s1', 'drain')).to.deep.include({ done: false })
    expect((await direct('s1', 'drain', { force: true })).done).to.equal(true)
    await world.advance(5000)
    expect(await world.copiesOf(chunk)).to.deep.equal(['s1', 's2', 's3'])
    await direct('s1', 'activate')
    await world.advance(1000)
    expect((await world.control.status()).verdict).to.equal('healthy')
  })

  it('delays repair until a maintenance ends, except for last replicas', async () => {
    await make(['a', 'b', 'a', 'b'])
    const lease = await world.lease()
    const two = await world.chunk(lease, 0, 3, [1, 2, 3])
    const one = await world.chunk(lease, 1, 2, [1, 2])
    expect((await direct('s1', 'maintenance', { forMs: 30_000 })).done).to.equal(false)
    expect((await direct('s1', 'maintenance', { forMs: 30_000, force: true })).done).to.equal(true)
    world.node(1).kill()
    await world.until('the last copy is made good', async () => (await world.copiesOf(one)).length === 2, 5000)
    await world.advance(20_000)
    expect(await world.copiesOf(two)).to.deep.equal(['s2', 's3'])
    await world.until('repaired', async () => (await world.copiesOf(two)).length === 3, 12_000)
    const status = await world.control.status()
    expect(status.nodes.find((node) => node.id === 's1')).to.include({ health: 'down', mode: 'active' })
  })

  it('does not wait for a maintenance to end when all other replicas are on disks at risk', async () => {
    await make(['a', 'b', 'a', 'b'])
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    await direct('s1', 'maintenance', { forMs: 600_000 })
    world.node(1).leave()
    await world.advance(15_000)
    expect(world.copied).to.deep.equal([])
    world.node(2).state = 'suspect'
    await direct('s3', 'drain', { force: true })
    await world.until('copied', () => world.copied.includes(chunk), 5000)
  })

  it('repairs at once what was on a disk that failed while its node is in maintenance', async () => {
    await make(['a', 'b', 'a', 'b'])
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    expect((await direct('s1', 'maintenance', { forMs: 600_000 })).done).to.equal(true)
    world.node(1).state = 'failed'
    await world.until('repaired', async () => (await world.copiesOf(chunk)).join() === 's2,s3,s4', 10_000)
  })

  it('ignores replicas on a node in maintenance when a second maintenance is requested', async () => {
    await make(['a', 'b', 'a', 'b'])
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    expect((await direct('s1', 'maintenance')).done).to.equal(true)
    const refused = await direct('s2', 'maintenance')
    expect(refused.done).to.equal(false)
    expect(refused.impact).to.deep.include({ lastCopy: 1, belowFloor: 1, examples: [chunk] })
    expect((await direct('s1', 'maintenance', { forMs: 60_000 })).done).to.equal(true)
    await direct('s1', 'activate')
    expect((await direct('s2', 'maintenance')).done).to.equal(true)
  })

  it('grants only one of two simultaneous maintenances when both would leave too few replicas', async () => {
    await make(['a', 'b', 'a', 'b'])
    await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    const asked = await Promise.all([direct('s1', 'maintenance'), direct('s2', 'maintenance')])
    expect(asked.map(({ done }) => done)).to.deep.equal([true, false])
  })

  it('gives a gracefully stopped node time to restart, which ends when it returns', async () => {
    await make(['a', 'b', 'a', 'b'])
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    world.node(1).leave()
    await world.advance(15_000)
    expect(world.copied).to.deep.equal([])
    expect((await world.machine.queries.node('s1'))?.mode).to.equal('maintenance')
    world.node(1).attach()
    await world.until('whole', async () => (await world.copiesOf(chunk)).length === 3, 3000)
    expect((await world.machine.queries.node('s1'))?.mode).to.equal('active')
    await world.advance(20_000)
    expect(world.copied).to.deep.equal([])
  })

  it('reports at once what a graceful shutdown makes unreadable, and copies nothing during the restart', async () => {
    await make(['a', 'b', 'a', 'b'])
    const lease = await world.lease()
    const [three, two, one] = [
      await world.chunk(lease, 0, 3, [1, 2, 3]),
      await world.chunk(lease, 1, 2, [1, 2]),
      await world.chunk(lease, 2, 1, [1]),
    ]
    const stoppedMs = world.clock.wallMs()
    world.node(1).leave()
    await world.settle()
    const { chunks, nodes, codes } = await world.control.status()
    expect(chunks).to.include({ total: 3, full: 0, degraded: 3, lastCopy: 1, checking: 1, lost: 0 })
    expect(codes.find(({ code }) => code === 'CHUNKS_CHECKING')?.summary).to.match(/s1 to start .* cannot be read/)
    expect(nodes[0]).to.include({ id: 's1', health: 'down', mode: 'maintenance' })
    expect(codes.map(({ code }) => code)).to.include('NODE_MAINTENANCE')
    const { problems } = await world.control.checkChunks(0, false)
    expect(problems?.map(({ sinceMs }) => sinceMs)).to.deep.equal([stoppedMs, stoppedMs, stoppedMs])
    expect(problems?.map(({ chunk, counted }) => [chunk, counted])).to.deep.equal([
      [three, 2],
      [two, 1],
      [one, 0],
    ])
    expect(await world.copiesOf(two)).to.deep.equal(['s2'])
    await world.advance(9000)
    expect(world.copied).to.deep.equal([])
    world.node(1).restart()
    await world.until('healthy', async () => (await world.control.status()).verdict === 'healthy', 3000)
    expect(world.copied).to.deep.equal([])
    world.node(1).leave()
    await world.until('the last copy is made good', async () => (await world.copiesOf(two)).length === 2, 12_000)
    expect(world.copied).to.deep.equal([two])
  })

  it('gives a disk that opens later than the others the rest of the restart time', async () => {
    await make(['a', 'b', 'a', 'b'])
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    const node = world.node(1)
    const { diskId } = node
    node.leave()
    await world.advance(2000)
    node.swapDisk()
    node.complete = false
    node.restart()
    await world.advance(10_000)
    expect((await world.machine.queries.node('s1'))?.mode).to.equal('active')
    expect(world.copied).to.deep.equal([])
    node.diskId = diskId
    node.chunks.set(chunk, 'good')
    node.attach()
    await world.until('whole', async () => (await world.copiesOf(chunk)).length === 3, 3000)
    expect(world.copied).to.deep.equal([])
  })

  it('refuses to remove a node with needed replicas, and tracks a removed one until none is left', async () => {
    await make(['a', 'b', 'a', 'b'])
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3])
    const only = await world.chunk(lease, 1, 1, [1])
    expect(await direct('s1', 'remove')).to.deep.include({ done: false })
    world.node(1).kill()
    await world.until('down', async () => (await world.machine.queries.disk(1))?.live === false)
    const refused = await direct('s1', 'remove')
    expect(refused.done).to.equal(false)
    expect(refused.impact).to.include({ lost: 1 })
    expect((await direct('s1', 'remove', { force: true })).done).to.equal(true)
    await world.until('repaired', async () => (await world.copiesOf(chunk)).length === 3)
    await world.advance(5000)
    expect(await listed(1)).to.deep.equal([only])
    // The node is refused until it is reactivated. Then the chunk is available again.
    world.node(1).attach()
    await world.advance(2000)
    expect(await world.copiesOf(only)).to.deep.equal([])
    await direct('s1', 'activate')
    world.node(1).attach()
    await world.until('back', async () => (await world.copiesOf(only)).length === 1)
  })

  it('forgets a removed node whose replicas have no other target, except for chunks that would have too few', async () => {
    await make(['a', 'b', 'a'])
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3])
    const only = await world.chunk(lease, 1, 1, [1])
    world.node(1).kill()
    await world.until('down', async () => (await world.machine.queries.disk(1))?.live === false)
    await direct('s1', 'remove', { force: true })
    await world.until('only what lies on it alone is listed', async () => (await listed(1)).join() === String(only))
    const { nodes, codes } = await world.control.status()
    expect(nodes.find(({ id }) => id === 's1')?.reason).to.match(/^removed: listed until/)
    expect(codes.map(({ summary }) => summary).join()).to.include(
      'no node can take another replica for 1 of them: add a node',
    )
    const advice = codes.find(({ code }) => code === 'CHUNKS_LOST')?.summary
    expect(advice).to.include('reactivate removed ones with "holdfast node activate ID"')
    const record = await world.machine.queries.chunk(only)
    const [worth] = record === undefined ? [] : ((await world.control.whyChunk(only, record)).worth ?? [])
    expect(worth?.reason).to.match(/^removed with s1: .* "holdfast node activate s1"$/)
    expect(await world.copiesOf(chunk)).to.deep.equal(['s2', 's3'])
    // The forgotten replicas are rediscovered.
    await direct('s1', 'activate')
    world.node(1).attach()
    await world.until('whole', async () => (await world.copiesOf(chunk)).length === 3)
    expect((await world.control.status()).verdict).to.equal('healthy')
  })

  it('no longer lists a removed node that nothing can be copied for', async () => {
    await make(['a', 'b', 'a'])
    const lease = await world.lease()
    for (let i = 0; i < 600; i++) await world.chunk(lease, i, 3, [1, 2, 3])
    world.node(1).kill()
    await world.until('down', async () => (await world.machine.queries.disk(1))?.live === false)
    await direct('s1', 'remove')
    await world.until('forgotten', async () => (await world.machine.queries.disk(1)) === undefined, 10_000)
    expect((await world.control.status()).nodes.map(({ id }) => id)).to.deep.equal(['s2', 's3'])
  })

  it('reports when a maintenance ends', async () => {
    await make(['a', 'b', 'a'])
    await direct('s1', 'maintenance', { forMs: 600_000 })
    await world.advance(100)
    const reasons = (await world.control.status()).nodes.map(({ reason }) => reason)
    expect(reasons).to.deep.equal(['maintenance ends in 10m', '', ''])
  })

  it('uses the replicas of a removed and forgotten node when it is reactivated and the others are lost', async () => {
    await make(['a', 'b', 'a'])
    const chunk = await world.chunk(await world.lease(), 0, 2, [1, 2])
    world.node(1).kill()
    await world.until('repaired', async () => (await world.copiesOf(chunk)).join() === 's2,s3')
    await direct('s1', 'remove', { force: true })
    await world.until('forgotten', async () => (await world.machine.queries.disk(1)) === undefined)
    for (const number of [2, 3]) world.node(number).kill()
    await world.until('lost', async () => (await world.copiesOf(chunk)).length === 0)
    await direct('s1', 'activate')
    world.node(1).restart()
    await world.until('there again', async () => (await world.copiesOf(chunk)).join() === 's1', 30_000)
  })

  it('removes a failed disk of a running node when it holds no only replica', async () => {
    await make(['a', 'b', 'a', 'b', 'a'])
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 3, [1, 3, 4])
    await world.chunk(lease, 1, 1, [2])
    for (const number of [1, 2]) world.node(number).state = 'failed'
    await world.until('repaired', async () => (await world.copiesOf(chunk)).join() === 's3,s4,s5')
    expect(await direct('s2', 'remove', { disk: 2 })).to.deep.include({ done: false })
    expect(await direct('s1', 'remove', { disk: 1 })).to.deep.include({ done: true })
    await world.until('forgotten', async () => (await world.machine.queries.disk(1)) === undefined)
  })

  it('executes pending deletions on a reactivated node, as on any other', async () => {
    await make(['a', 'b', 'a', 'b'])
    const only = await world.chunk(await world.lease(), 0, 1, [1])
    world.node(1).kill()
    await world.until('down', async () => (await world.machine.queries.disk(1))?.live === false)
    await direct('s1', 'remove', { force: true })
    await world.advance(1000)
    await direct('s1', 'activate')
    world.node(1).attach()
    await world.until('back', async () => (await world.copiesOf(only)).length === 1)
    await direct('s1', 'drain')
    await world.until('drained', async () => (await listed(1)).length === 0)
    expect([...world.node(1).chunks.keys()]).to.deep.equal([])
  })

  it('explains what the drain of a chunk with the maximum of replicas waits for, and copies it once', async () => {
    await make(['a', 'b', 'a', 'b', 'a', 'b', 'a', 'b', 'a', 'b'])
    const chunk = await world.chunk(await world.lease(), 0, 8, [1, 2, 3, 4, 5, 6, 7, 8])
    const refused = await direct('s1', 'drain')
    expect(refused.done).to.equal(false)
    expect(refused.impact).to.include({ stuck: 1 })
    await direct('s1', 'drain', { force: true })
    await world.advance(10_000)
    expect(
      await world.control.whyChunk(chunk, { commitId: '', copies: 8, replicas: [], references: 0, pinned: true }),
    ).to.include({
      reason: 'list-full',
    })
    expect(world.copied).to.deep.equal([])
    world.node(1).kill()
    await world.until('copied', async () => world.copied.length > 0 && (await world.copiesOf(chunk)).length === 8)
    expect(world.copied).to.deep.equal([chunk])
    expect(await world.copiesOf(chunk)).not.to.include('s1')
  })

  it('deletes a surplus replica first when there is no room for another one', async () => {
    await make(['a', 'a', 'a', 'a', 'a', 'a', 'a', 'b', 'b'])
    await direct('s8', 'drain', { force: true })
    const chunk = await world.chunk(await world.lease(), 0, 7, [1, 2, 3, 4, 5, 6, 7, 8])
    await world.until('drained', async () => (await listed(8)).length === 0)
    await world.until('in both zones', async () => (await world.copiesOf(chunk)).includes('s9'))
    await world.advance(10_000)
    expect(world.copied).to.deep.equal([chunk])
    expect(await world.copiesOf(chunk)).to.have.length(7)
  })

  it('finishes a drain although another zone cannot take the chunks that would spread better there', async () => {
    await make(['a', 'b', 'a', 'b', 'c', 'd'])
    const lease = await world.lease()
    const chunks: number[] = []
    await direct('s5', 'maintenance')
    world.node(6).freeForNewBytes = 0
    await world.advance(1000)
    for (let i = 0; i < 20; i++) chunks.push(await world.chunk(lease, i, 3, [1, 2, 4]))
    expect(await direct('s2', 'drain')).to.deep.include({ done: true })
    await world.until('drained', async () => (await listed(2)).length === 0)
    for (const chunk of chunks) expect(await world.copiesOf(chunk)).to.deep.equal(['s1', 's3', 's4'])
    expect(world.copied).to.have.length(chunks.length)
    expect(await direct('s2', 'remove')).to.deep.include({ done: true })
    await direct('s5', 'activate')
    await world.until('spread', async () => (await world.copiesOf(chunks[0] ?? 0)).includes('s5'))
  })

  it('starts a drain that can finish because a full node keeps its existing replica', async () => {
    await make(['a', 'b', 'a', 'b'])
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    world.node(3).freeForNewBytes = 0
    await world.advance(1000)
    expect(await direct('s2', 'drain')).to.deep.include({ done: true })
    await world.until('drained', async () => (await listed(2)).length === 0)
    expect(await world.copiesOf(chunk)).to.deep.equal(['s1', 's3', 's4'])
  })

  it('drains the only replica in a zone to another zone when its own is full, but waits for a suspected node', async () => {
    await make(['a', 'b', 'a', 'b', 'c', 'c'])
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 5])
    world.node(6).silent = true
    await world.until('suspected', async () => (await world.control.status()).nodes[5]?.health === 'suspected')
    await direct('s5', 'drain')
    await world.advance(3000)
    expect(await world.copiesOf(chunk)).to.have.length(4)
    world.node(6).freeForNewBytes = 0
    world.node(6).wake()
    await world.until('drained', async () => (await listed(5)).length === 0)
    expect(await world.copiesOf(chunk)).to.have.length(3)
  })
})
