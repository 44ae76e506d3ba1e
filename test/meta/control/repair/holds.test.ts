/** Repair holds: how long they last, how they are reported, and what is exempt. */

import { expect } from 'chai'
import type { holdfast } from '../../../../src/wire/messages.ts'
import { ControlWorld } from '../world.ts'

const repair = { waitDegradedMs: 0, waitAtRiskMs: 0, stopGraceMs: 0, copiesMax: 8, copiesPerNode: 4, stormMs: 60_000 }
const unknown = { commitId: '', copies: 0, replicas: [], references: 0, pinned: true }
type Details = holdfast.v1.RepairStatusReply.$Properties

describe('controllers: repair holds', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  const details = (): Promise<Details> => world.control.repairStatus()
  const holds = async (): Promise<(string | undefined)[]> => ((await details()).holds ?? []).map(({ hold }) => hold)
  const codes = async (): Promise<(string | undefined)[]> =>
    (await world.control.status()).codes.map(({ code }) => code)
  const downCount = (): number => world.events('node down').length

  /** Nodes in two zones, with one chunk of three replicas and one of two. */
  async function chunks(three: number[], two: number[]): Promise<{ degraded: number; last: number }> {
    const lease = await world.lease()
    return { degraded: await world.chunk(lease, 0, 3, three), last: await world.chunk(lease, 1, 2, two) }
  }

  it('a pause exempts last replicas, survives a leader change and expires', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], { repair }, 2)
    const { degraded, last } = await chunks([1, 2, 3], [1, 2])
    await world.propose({ kind: 'pauseRepair', forMs: 30_000, all: false })
    await world.settle()
    expect(await codes()).to.include('REPAIR_PAUSED')
    world.node(1).kill()
    await world.until('last copy repaired', () => world.copied.length === 1, 5000)
    world.resign()
    await world.settle()
    world.back()
    for (const node of world.nodes.slice(1)) node.attach()
    await world.advance(12_000)
    expect(world.copied).to.deep.equal([last])
    expect(await holds()).to.deep.equal(['paused'])
    expect((await world.control.repairStatus()).holds?.[0]?.endsInMs).to.be.within(1, 18_000)
    await world.until('goes on', async () => (await world.copiesOf(degraded)).length === 3, 20_000)
    expect(await holds()).to.deep.equal([])
  })

  it('a full pause holds last replicas until repair is resumed', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], { repair }, 2)
    const { last } = await chunks([1, 2, 3], [1, 2])
    await world.propose({ kind: 'pauseRepair', forMs: 3_600_000, all: true })
    world.node(1).kill()
    await world.advance(10_000)
    expect(world.copied).to.deep.equal([])
    const why = await world.control.whyChunk(last, (await world.machine.queries.chunk(last)) ?? unknown)
    expect(why).to.include({ need: 'last-copy', state: 'ready' })
    expect(why.summary).to.include('paused')
    await world.propose({ kind: 'resumeRepair' })
    await world.until('goes on', () => world.copied.length === 2, 1000)
  })

  it('knows which chunks a pause would keep below their minimum, including last replicas only for a full pause', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b', 'a'], { repair }, 2)
    const lease = await world.lease()
    const low = await world.chunk(lease, 0, 5, [1, 2, 3, 4, 5])
    const last = await world.chunk(lease, 1, 3, [1, 3, 4])
    await world.chunk(lease, 2, 3, [1, 2, 4])
    for (const node of world.nodes) node.mute = true
    for (const number of [1, 3, 5]) world.node(number).kill()
    await world.until('down', () => downCount() === 3, 5000)
    await world.advance(1000)
    expect(await world.control.heldByPause(false)).to.deep.equal({ belowFloor: 1, belowFloorExamples: [low] })
    const { belowFloor, belowFloorExamples } = await world.control.heldByPause(true)
    expect(belowFloor).to.equal(2)
    expect(belowFloorExamples).to.have.members([low, last])
  })

  it('a chunk that waits for its node reports the end of a pause instead of its own earlier deadline', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], { repair: { ...repair, waitDegradedMs: 60_000 } }, 2)
    const { degraded } = await chunks([1, 2, 3], [2, 4])
    const why = async (): Promise<ReturnType<typeof world.control.whyChunk>> =>
      world.control.whyChunk(degraded, (await world.machine.queries.chunk(degraded)) ?? unknown)
    world.node(1).kill()
    await world.until('short', async () => (await details()).short === 1, 5000)
    expect((await why()).summary).to.match(/repair starts in \d+ s/)
    await world.propose({ kind: 'pauseRepair', forMs: 7_200_000, all: false })
    await world.settle()
    const { state, summary, readyInMs, heldUntilMs } = await why()
    expect(state).to.equal('waiting')
    expect(summary).to.equal(
      'repair of degraded chunks is on hold: an operator paused repair, except for chunks with one replica left',
    )
    expect(heldUntilMs).to.equal((await world.machine.queries.repair())?.pausedUntilMs)
    expect(readyInMs).to.be.within(7_190_000, 7_200_000)
    // A pause that ends before the repair delay changes nothing.
    await world.propose({ kind: 'pauseRepair', forMs: 1000, all: false })
    await world.settle()
    expect(await why()).to.include({ heldUntilMs: 0 })
    expect((await why()).summary).to.match(/repair starts in \d+ s/)
  })

  it('the storm brake holds non-urgent repair while a zone is down', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b', 'c', 'c'], { repair }, 2)
    const { degraded, last } = await chunks([1, 2, 5], [1, 4])
    world.node(1).kill()
    world.node(3).kill()
    await world.until('zone down', () => downCount() === 2, 5000)
    await world.advance(10_000)
    expect(world.copied).to.include(last)
    expect(await world.copiesOf(degraded)).to.have.length(2)
    expect(await holds()).to.deep.equal(['storm'])
    expect(await codes()).to.include('STORM_BRAKE')
    world.node(3).restart()
    await world.until('released', async () => (await world.copiesOf(degraded)).length === 3, 5000)
    expect(await holds()).to.deep.equal([])
  })

  it('the storm brake survives a leader change, and ends on expiry or resume', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b', 'c', 'c'], { repair }, 2)
    const { degraded } = await chunks([1, 2, 5], [2, 5])
    world.node(1).kill()
    world.node(3).kill()
    await world.until('zone down', () => downCount() === 2, 5000)
    await world.advance(30_000)
    world.resign()
    await world.settle()
    world.back()
    for (const node of world.nodes) if (node.alive) node.attach()
    await world.advance(12_000)
    expect(await holds()).to.deep.equal(['storm'])
    expect((await details()).holds?.[0]?.endsInMs).to.be.within(1, 20_000)
    expect(world.copied).to.deep.equal([])
    await world.propose({ kind: 'resumeRepair' })
    await world.until('released', async () => (await world.copiesOf(degraded)).length === 3, 1000)
  })

  it('a new leader stops waiting when almost all disks have reported', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], { repair }, 2)
    const { degraded } = await chunks([1, 2, 3], [2, 3])
    world.node(1).kill()
    await world.until('down', () => downCount() === 1, 5000)
    world.resign()
    await world.settle()
    world.back()
    for (const node of world.nodes.slice(1)) node.attach()
    await world.until('repaired', async () => (await world.copiesOf(degraded)).length === 3, 2000)
  })

  it('a rate limit spreads copies over time, except for last replicas', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b', 'a'], { repair }, 2)
    const lease = await world.lease()
    const plain: number[] = []
    for (let i = 0; i < 6; i++) plain.push(await world.chunk(lease, i, 3, [1, 2, 4]))
    const last = await world.chunk(lease, 9, 2, [1, 2])
    await world.propose({ kind: 'setRepair', preset: [], rateMax: [1024 * 1024] })
    await world.settle()
    world.node(1).kill()
    await world.until('down', () => downCount() === 1, 5000)
    await world.advance(300)
    // A chunk is estimated at 4 MiB until its length is known. These have 1,000 bytes, so each refund admits the next.
    expect(world.copied).to.include(last)
    expect(await details()).to.deep.include({ rateMax: 1024 * 1024, budget: 1024 * 1024 })
    await world.until('all copied', () => world.copied.length === plain.length + 1, 60_000)
  })

  it('continues when the budget has refilled by the end of a copy, before any timer fired', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], { repair }, 2)
    const lease = await world.lease()
    const chunks: number[] = []
    for (let i = 0; i < 10; i++) chunks.push(await world.chunk(lease, i, 3, [1, 2, 3]))
    await world.propose({ kind: 'setRepair', preset: [], rateMax: [1024 * 1024] })
    await world.settle()
    // Each is estimated at 4 MiB, has 1,000 bytes, and finishes long before 4 MiB would.
    for (const node of world.nodes) node.copyAnswerMs = 500
    world.node(1).kill()
    await world.until('first copy', () => world.copied.length > 0, 5000)
    await world.until('all copied', () => world.copied.length === chunks.length, 10_000)
  })

  it('slows down where client latency rises, and runs at full speed without clients', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], { repair }, 2)
    const lease = await world.lease()
    const chunks: number[] = []
    for (let i = 0; i < 200; i++) chunks.push(await world.chunk(lease, i, 3, [1, 2, 3]))
    for (const node of world.nodes) node.clients = { puts: 10, putUs: 5000 }
    await world.advance(5000)
    expect((await details()).budgetReason).to.include('latency is normal')
    for (const node of world.nodes) node.copyAnswerMs = 100
    world.node(1).kill()
    await world.until('copying', () => world.copied.length > 0, 5000)
    for (const node of world.nodes) node.clients = { puts: 10, putUs: 500_000 }
    await world.until(
      'slowed',
      async () => (await details()).budgetReason?.includes('client latency is elevated') === true,
      3000,
    )
    for (const node of world.nodes) node.clients = { puts: 0, gets: 0 }
    await world.until('free again', async () => (await details()).budget === 0, 3000)
    await world.until('done', () => world.copied.length >= chunks.length, 60_000)
  })

  it('reports running copies, parked chunks with their reasons, and the data with one replica left', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'], { repair }, 2)
    const { degraded, last } = await chunks([1, 2, 3], [1, 2])
    world.node(3).mute = true
    world.node(1).kill()
    await world.until('ordered', () => world.node(3).orders.includes(`copy ${last}`), 5000)
    const now = await details()
    expect(now.copies).to.have.length(1)
    expect(now.copies?.[0]).to.deep.include({ chunk: last, class: 'last-copy', from: 's2', to: 's3' })
    expect(now.repair?.parked).to.deep.equal({ 'no-target': 1 })
    expect(now).to.deep.include({ lastCopies: 1, short: 2, lost: 0, preset: 'balanced' })
    const why = await world.control.whyChunk(degraded, (await world.machine.queries.chunk(degraded)) ?? unknown)
    expect(why).to.include({ need: 'degraded', state: 'parked', reason: 'no-target' })
    expect(why.worth?.map(({ counts }) => counts)).to.deep.equal([false, true, true])
  })
})
