/** Copies that are made share entries of the log, and none waits for that while its chunk is in danger. */

import { expect } from 'chai'
import { ControlWorld } from './world.ts'

const repair = { waitDegradedMs: 0, waitAtRiskMs: 0, stopGraceMs: 0, copiesMax: 8, copiesPerNode: 1, stormMs: 0 }
const chunks = 30

describe('controllers: copies on their way into the log', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  /** s4 is the only node that takes copies, one after another, each in a tenth of a second. */
  async function lose(holders: readonly number[], copies: number): Promise<void> {
    world = await ControlWorld.make(['a', 'b', 'c', 'a'], { repair }, 2)
    world.chunkBytes = 4 << 20
    const lease = await world.lease()
    for (let i = 0; i < chunks; i++) await world.chunk(lease, i, copies, holders)
    world.node(3).freeForNewBytes = 0
    world.node(4).copyAnswerMs = 100
    await world.advance(2000)
    world.node(1).kill()
    await world.until('copying', () => world.copied.length > 0)
  }

  /** Copies that count, after each tenth of a second. */
  async function counted(): Promise<number[]> {
    const counts: number[] = []
    await world.until('whole', async () => {
      const { full = 0 } = (await world.control.status()).chunks
      return counts.push(full) > 0 && full === chunks
    })
    return counts
  }

  it('several count at once, none later than a fifth of a second, and the next is made meanwhile', async () => {
    await lose([1, 2, 3], 3)
    const counts = await counted()
    expect(counts.length, 'tenths of a second').to.be.at.most(chunks + 1)
    expect(new Set(counts).size).to.be.at.most(chunks / 2 + 1)
    for (const [tenth, count] of counts.entries()) expect(count).to.be.at.least(tenth - 2)
  })

  it('the second copy of a chunk counts at once', async () => {
    await lose([1, 2], 2)
    expect(await counted()).to.deep.equal(Array.from({ length: chunks + 1 }, (_, tenth) => tenth))
  })
})
