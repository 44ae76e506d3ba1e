/** Targets that are up but do not copy: the chunk still shows as under-replicated, and another target is tried next. */

import { expect } from 'chai'
import type { FakeNode } from '../fake-node.ts'
import { ControlWorld } from '../world.ts'

const repair = { waitDegradedMs: 0, waitAtRiskMs: 0, stopGraceMs: 0, copiesMax: 8, copiesPerNode: 4, stormMs: 0 }

describe('controllers: slow copies', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  const copyOrders = (node: FakeNode): string[] => node.orders.filter((order) => order.startsWith('copy'))

  /** A chunk on s1 to s3, of which `first` is asked for a copy when s1 is drained: s4 and s5 could take one. */
  const drainTo = async (first: number): Promise<number> => {
    world = await ControlWorld.make(['a', 'b', 'a', 'a', 'b'], { repair }, 2)
    const chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    const other = world.node(first === 4 ? 5 : 4)
    other.freeForNewBytes = 0
    world.node(first).mute = true
    await world.advance(1000)
    await world.control.directNode({ node: 's1', action: 'drain', forMs: 0, disk: 0, force: true })
    await world.until('ordered', () => copyOrders(world.node(first)).length === 1)
    other.freeForNewBytes = 50 * 2 ** 30
    await world.advance(1000)
    return chunk
  }

  it('reports at once that a chunk fell to one replica during a copy, and uses another target for the next', async () => {
    const chunk = await drainTo(4)
    for (const gone of [2, 3]) world.node(gone).kill()
    await world.until('down', () => world.events('node down').length === 2, 3000)
    await world.settle()
    const { verdict, canLose, chunks } = await world.control.status()
    expect({ verdict, canLose }).to.deep.equal({ verdict: 'at-risk', canLose: 0 })
    expect(chunks).to.include({ full: 0, degraded: 1, lastCopy: 1 })
    await world.until('a second copy', async () => (await world.copiesOf(chunk)).join() === 's1,s5', 60_000)
    expect((await world.control.status()).chunks.lastCopy).to.equal(0)
  })

  it('sends a chunk to another node after one that did not answer', async () => {
    const chunk = await drainTo(4)
    await world.until('drained', async () => (await world.copiesOf(chunk)).join() === 's2,s3,s5', 60_000)
    expect(copyOrders(world.node(4))).to.have.length(1)
  })
})
