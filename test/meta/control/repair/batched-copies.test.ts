/** Finished copies are committed in batches, except for chunks at risk. */

import { expect } from 'chai'
import { ControlWorld } from '../world.ts'

const repair = { waitDegradedMs: 0, waitAtRiskMs: 0, stopGraceMs: 0, copiesMax: 8, copiesPerNode: 1, stormMs: 0 }
const chunks = 30

describe('controllers: committing finished copies', () => {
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

  /** Valid replicas after each tenth of a second. */
  async function counted(): Promise<number[]> {
    const counts: number[] = []
    await world.until('whole', async () => {
      const { full = 0 } = (await world.control.status()).chunks
      return counts.push(full) > 0 && full === chunks
    })
    return counts
  }

  it('commits several at once within a fifth of a second, while the next copy runs', async () => {
    await lose([1, 2, 3], 3)
    const counts = await counted()
    expect(counts.length, 'tenths of a second').to.be.at.most(chunks + 1)
    expect(new Set(counts).size).to.be.at.most(chunks / 2 + 1)
    for (const [tenth, count] of counts.entries()) expect(count).to.be.at.least(tenth - 2)
  })

  it('loses none on a node that restarts before they are committed', async () => {
    world = await ControlWorld.make(['a', 'a', 'a', 'a', 'a', 'a'], { repair: { ...repair, copiesPerNode: 4 } }, 2)
    world.chunkBytes = 4 << 20
    const lease = await world.lease(1000)
    for (let i = 0; i < 200; i++) await world.chunk(lease, i, 3, [1, 2, 3])
    for (const node of world.nodes) node.copyAnswerMs = 100
    await world.advance(20_000)
    world.node(1).kill()
    await world.until('copying', () => world.copied.length > 30)
    world.node(4).kill()
    world.node(4).restart()
    const held = (): number => world.nodes.slice(1).reduce((sum, node) => sum + node.chunks.size, 0)
    await world.until('whole', async () => (await world.control.status()).chunks.full === 200)
    await world.until('no copy too many', () => held() === 600)
  })

  it('leaves clients their reserve during a drain, even when chunks are larger than earlier ones', async () => {
    world = await ControlWorld.make(['a', 'a', 'a', 'a'], { repair: { ...repair, copiesPerNode: 4 } }, 2)
    const lease = await world.lease()
    for (let i = 0; i < 200; i++) {
      world.chunkBytes = i < 100 ? 4096 : 4 << 20
      await world.chunk(lease, i, 3, [1, 2, 3])
    }
    const target = world.node(4)
    target.copyAnswerMs = 100
    const large = (): number => world.copied.filter((chunk) => chunk - lease >= 100).length
    // Five chunks, plus the twentieth of the space that is reserved for clients.
    target.freeForNewBytes = target.capacityBytes / 20 + (20 << 20)
    await world.advance(1000)
    await world.control.directNode({ node: 's1', action: 'drain', forMs: 0, disk: 0, force: true })
    await world.until('large ones are copied', () => large() > 0)
    expect(large()).to.be.at.most(5)
  })

  it('commits the second replica of a chunk at once', async () => {
    await lose([1, 2], 2)
    expect(await counted()).to.deep.equal(Array.from({ length: chunks + 1 }, (_, tenth) => tenth))
  })
})
