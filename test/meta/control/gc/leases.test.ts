/** Expired writer leases: uncommitted chunks are deleted, and fruitless scans are rare. */

import { expect } from 'chai'
import { leaseSpan } from '../../../../src/model/ids.ts'
import { ControlWorld } from '../world.ts'

/** Renews the lease between its next read and the action based on that read. */
function renewAtLook(world: ControlWorld, lease: number): void {
  const { queries } = world.machine
  const look = queries.lease
  queries.lease = async (id) => {
    const seen = await look(id)
    queries.lease = look
    await world.propose({ kind: 'renewLease', id: lease, ttlMs: 5000 })
    return seen
  }
}

describe('controllers: writer leases', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  it('are not listed over and over while deletes are held, and are cleaned up when they no longer are', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'], {}, 2)
    const lease = await world.lease(1000)
    const node = world.node(1)
    node.chunks.set(lease + 1, 'good')
    await world.propose({ kind: 'reserveChunkIds', above: lease + 10 * leaseSpan })
    await world.settle()
    const looks = (): number => node.orders.filter((order) => order === `report ${lease}`).length
    const before = looks()
    await world.advance(60_000)
    expect(looks()).to.equal(before + 1)
    expect([...node.chunks.keys()]).to.deep.equal([lease + 1])
    await world.propose({ kind: 'resumeDeletes' })
    await world.until('deleted', () => node.chunks.size === 0, 10_000)
    await world.until('forgotten', async () => (await world.machine.queries.lease(lease)) === undefined, 10_000)
  })

  it('limit the ids that nodes accept, also under a leader that finds no lease', async () => {
    world = await ControlWorld.make(['a'], {}, 2)
    const lease = await world.lease(1000)
    await world.advance(600)
    expect(world.node(1).idsEnd).to.equal(lease + leaseSpan)
    await world.until('forgotten', async () => (await world.machine.queries.lease(lease)) === undefined, 10_000)
    world.resign()
    world.back()
    world.node(1).attach()
    await world.advance(600)
    expect(world.node(1).idsEnd).to.equal(lease + leaseSpan)
  })

  it('are swept without a warning while a node stops', async () => {
    world = await ControlWorld.make(['a', 'b', 'a'], {}, 2)
    const lease = await world.lease(1000)
    const node = world.node(1)
    node.mute = true
    await world.until('asked', () => node.orders.includes(`report ${lease}`), 10_000)
    node.leave()
    await world.until('put off', () => world.events('control activity put off').length > 0, 10_000)
    expect(world.log.filter((entry) => entry.level === 'warn')).to.deep.equal([])
  })

  it('stay open when a renewal races with their expiry, and expire when no other follows', async () => {
    world = await ControlWorld.make(['a'], {}, 2)
    const lease = await world.lease(1000)
    expect(world.control.openLeases()).to.equal(1)
    renewAtLook(world, lease)
    await world.advance(4000)
    expect((await world.machine.queries.lease(lease))?.open).to.equal(true)
    await world.until('expired', () => world.control.openLeases() === 0, 5000)
  })
})
