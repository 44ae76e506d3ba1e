/** The repair backlog in status and repair status: bytes with one replica left, and the time estimate. */

import { expect } from 'chai'
import type { holdfast } from '../../../../src/wire/messages.ts'
import { ControlWorld } from '../world.ts'

const repair = { waitDegradedMs: 0, waitAtRiskMs: 0, stopGraceMs: 0, copiesMax: 2, copiesPerNode: 1, stormMs: 0 }

describe('controllers: repair backlog', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  const details = (): Promise<holdfast.v1.RepairStatusReply.$Properties> => world.control.repairStatus()
  const etaSeconds = async (): Promise<number | undefined> => (await details()).repair?.etaSeconds

  /** Many chunks that have one replica left without the first node. Each copy takes a second. */
  async function make(zones: readonly string[], config: Partial<typeof repair> = {}): Promise<number> {
    world = await ControlWorld.make(zones, { repair: { ...repair, ...config } }, 2)
    const lease = await world.lease()
    for (let i = 0; i < 100; i++) await world.chunk(lease, i, 2, [1, 2])
    for (const node of world.nodes) node.copyAnswerMs = 1000
    return lease
  }
  const copying = (): Promise<void> => world.until('copying', () => world.copied.length > 2)

  it('bytes with one replica left are the sum of the chunk lengths in both replies', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], { repair }, 2)
    const lease = await world.lease()
    for (const [i, length] of [1000, 70_000, 8_000_000].entries()) {
      world.chunkBytes = length
      await world.chunk(lease, i, 2, [1, 2])
    }
    await world.chunk(lease, 9, 2, [3, 4])
    await world.propose({ kind: 'pauseRepair', forMs: 3_600_000, all: true })
    world.node(1).kill()
    await world.until('short', async () => (await details()).short === 3)
    const size = { lastCopyBytes: 8_071_000, lastCopyBytesExact: true }
    expect(await details()).to.deep.include({ lastCopies: 3, shortBytes: 8_071_000, ...size })
    expect((await world.control.status()).chunks).to.include({ lastCopy: 3, ...size })
  })

  it('lost chunks never count as under-replicated', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], { repair }, 2)
    const lease = await world.lease()
    for (const [i, on] of [[1], [1, 2], [1, 2, 3]].entries()) await world.chunk(lease, i, on.length, on)
    await world.propose({ kind: 'pauseRepair', forMs: 3_600_000, all: true })
    world.node(1).kill()
    await world.until('short', async () => (await details()).short === 2)
    expect((await world.control.status()).summary).to.equal(
      'data-lost: 1 chunk with no available replica, 1 chunk in one zone only, 2 chunks under-replicated, 1 of them with one replica left',
    )
    expect(await details()).to.include({ lost: 1, short: 2, lastCopies: 1 })
    expect(await world.control.checkChunks(0, false)).to.include({ lost: 1, short: 2 })
  })

  it('bytes to copy count each missing replica, also when more than one is left', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b', 'a', 'b'], { repair }, 2)
    const lease = await world.lease()
    for (const [i, length] of [1000, 8_000_000].entries()) {
      world.chunkBytes = length
      await world.chunk(lease, i, 4, [1, 2, 3, 4])
    }
    for (let i = 2; i < 20; i++) await world.chunk(lease, i, 1, [5])
    await world.propose({ kind: 'pauseRepair', forMs: 3_600_000, all: true })
    for (const number of [1, 2]) world.node(number).kill()
    await world.until('short', async () => (await details()).shortBytes === 2 * 8_001_000, 5000)
  })

  it('has an estimate while all under-replicated chunks are being copied', async () => {
    await make(['a', 'b', 'a'])
    world.node(1).kill()
    await copying()
    expect(await etaSeconds()).to.be.greaterThan(0)
    expect((await world.control.status()).summary).to.include('to full redundancy')
  })

  it('has no estimate while some chunks have no target', async () => {
    const lease = await make(['a', 'b', 'a'])
    await world.chunk(lease, 100, 3, [1, 2, 3])
    world.node(1).kill()
    await copying()
    expect((await details()).repair?.parked).to.include({ 'no-target': 1 })
    expect(await etaSeconds()).to.equal(0)
    expect((await world.control.status()).summary).not.to.include('to full redundancy')
  })

  it('has no estimate while some chunks are on hold', async () => {
    const lease = await make(['a', 'b', 'a', 'b'])
    await world.chunk(lease, 100, 3, [1, 2, 3])
    await world.propose({ kind: 'pauseRepair', forMs: 3_600_000, all: false })
    world.node(1).kill()
    await copying()
    expect(await etaSeconds()).to.equal(0)
  })

  it('the estimate includes the remaining repair delay', async () => {
    const lease = await make(['a', 'b', 'a', 'b'], { waitDegradedMs: 3_600_000 })
    await world.chunk(lease, 100, 3, [1, 2, 3])
    world.node(1).kill()
    await copying()
    expect(await etaSeconds()).to.be.within(3000, 3600)
  })

  it('the estimate includes the storm brake when a whole zone overstays its maintenance', async () => {
    const waits = { waitDegradedMs: 300_000, stormMs: 1_800_000 }
    world = await ControlWorld.make(['a', 'a', 'b', 'b', 'c', 'c'], { repair: { ...repair, ...waits } }, 2)
    await world.chunk(await world.lease(), 0, 3, [1, 3, 5])
    const leave = async (number: number): Promise<void> => {
      await world.control.directNode({
        node: `s${number}`,
        action: 'maintenance',
        forMs: 120_000,
        disk: 0,
        force: true,
      })
      world.node(number).leave()
      await world.until('down', async () => (await world.machine.queries.disk(number))?.live === false)
    }
    await leave(1)
    expect(await etaSeconds()).to.be.within(280, 310)
    await leave(2)
    expect(await etaSeconds()).to.be.within(1780, 1810)
    await world.until('held', async () => (await details()).holds?.length === 1, 130_000)
    expect((await details()).holds?.[0]?.endsInMs).to.be.within(1_660_000, 1_700_000)
  })

  it('has an estimate before the first copy, which includes the delay and names the node', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], { repair: { ...repair, waitDegradedMs: 300_000 } }, 2)
    const lease = await world.lease()
    for (let i = 0; i < 10; i++) await world.chunk(lease, i, 3, [1, 2, 3])
    world.node(1).kill()
    await world.until('short', async () => (await details()).short === 10)
    await world.advance(60_000)
    const { waits = [] } = await details()
    expect(waits).to.have.length(1)
    expect(waits[0]).to.include({ node: 's1', chunks: 10 })
    expect(waits[0]?.endsInMs).to.be.within(235_000, 241_000)
    expect(await etaSeconds()).to.be.within(235, 250)
  })

  it('has no estimate while chunks wait for a node that is needed to place all replicas', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'], { repair: { ...repair, waitDegradedMs: 300_000 } }, 2)
    await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    world.node(1).kill()
    await world.until('short', async () => (await details()).short === 1)
    expect((await details()).waits).to.have.length(1)
    expect(await etaSeconds()).to.equal(0)
  })

  it('the estimate is about right soon after copying starts', async () => {
    await make(['a', 'b', 'a', 'b'], { copiesMax: 1 })
    world.node(1).kill()
    await copying()
    // A copy takes a second, and a hundred are to be made.
    expect(await etaSeconds()).to.be.within(80, 120)
  })

  it('counts chunks below their minimum replicas', async () => {
    const lease = await make(['a', 'b', 'a', 'b'])
    await world.chunk(lease, 100, 3, [1, 2, 3])
    await world.propose({ kind: 'pauseRepair', forMs: 3_600_000, all: true })
    world.node(1).kill()
    await world.until('short', async () => (await details()).short === 101)
    const { belowFloor, belowFloorExamples } = await details()
    expect(belowFloor).to.equal(100)
    expect(belowFloorExamples).to.have.length(10)
  })

  it('has an estimate while all copies wait for the rate limit', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], { repair }, 2)
    world.chunkBytes = 4 * 2 ** 20
    const lease = await world.lease()
    for (let i = 0; i < 10; i++) await world.chunk(lease, i, 3, [1, 2, 3])
    await world.propose({ kind: 'setRepair', preset: [], rateMax: [2 * 2 ** 20] })
    world.node(1).kill()
    await copying()
    await world.until('waits', async () => {
      const { running, parked } = (await details()).repair ?? {}
      return running === 0 && (parked?.['budget'] ?? 0) > 0
    })
    expect(await etaSeconds()).to.be.greaterThan(0)
  })

  it('has an estimate for a drain, which leaves nothing under-replicated', async () => {
    await make(['a', 'b', 'a'])
    await world.control.directNode({ node: 's1', action: 'drain', forMs: 0, disk: 0, force: false })
    await copying()
    expect((await details()).short).to.equal(0)
    expect(await etaSeconds()).to.be.greaterThan(0)
    expect((await world.control.status()).summary).not.to.include('to full redundancy')
  })
})
