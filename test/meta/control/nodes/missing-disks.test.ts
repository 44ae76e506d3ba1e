/** A node with a missing disk may add an empty one only if nothing on the missing disk is needed. */

import { expect } from 'chai'
import { hex } from '../fake-node.ts'
import { ControlWorld } from '../world.ts'

describe('controllers: an empty disk while another one is missing', () => {
  let world: ControlWorld
  afterEach(() => world.stop())

  /**
   * Node 1 lost a disk with one chunk, continued with a second disk that also holds one, and restarted with an empty
   * disk.
   */
  async function afterLoss(meanwhile: () => void = () => undefined) {
    const repair = {
      waitDegradedMs: 0,
      waitAtRiskMs: 0,
      stopGraceMs: 600_000,
      copiesMax: 8,
      copiesPerNode: 4,
      stormMs: 0,
    }
    world = await ControlWorld.make(['a', 'b', 'c', 'd'], { repair }, 2)
    const node = world.node(1)
    const lease = await world.lease()
    const moved = await world.chunk(lease, 0, 3, [1, 2, 3])
    node.state = 'failed'
    await world.until('the loss is known', async () => (await world.copiesOf(moved)).indexOf('s1') < 0)
    await world.advance(2000)
    node.leave()
    await world.settle()
    node.swapDisk()
    node.state = 'ok'
    node.restart()
    await world.settle()
    await world.chunk(lease, 1, 3, [1, 2, 3])
    node.leave()
    meanwhile()
    await world.advance(20_000)
    node.blankDiskId = hex(0xb1a)
    node.ended = undefined
    node.restart()
    await world.advance(1000)
    return { node, disks: (await world.control.status()).nodes.find(({ id }) => id === 's1')?.disks ?? [] }
  }

  it('is accepted when all chunks of the missing disk are replicated elsewhere, although the other disks of the node were down', async () => {
    const { node, disks } = await afterLoss()
    expect(node.ended).to.equal(undefined)
    expect(disks).to.have.length(3)
  })

  it('is refused while a chunk of the missing disk is under-replicated', async () => {
    const { node, disks } = await afterLoss(() => {
      world.node(2).state = 'failed'
    })
    expect(node.ended?.code).to.equal('CONDITION_FAILED')
    expect(node.ended?.message).to.match(/^it is empty, but disk 1 of node s1 is missing/)
    expect(disks).to.have.length(2)
  })
})
