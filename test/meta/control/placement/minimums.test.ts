/** Node actions are checked against the configured minimums and the free space. */

import { expect } from 'chai'
import type { NodeAction } from '../../../../src/meta/control/placement/node-actions.ts'
import { ControlWorld } from '../world.ts'

const mib = 2 ** 20

describe('controllers: minimums and free space for node modes', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  const make = async (zones: readonly string[], minCopies = 1, minZones = 1): Promise<void> => {
    world = await ControlWorld.make(zones, { placement: { minCopies, minZones, scatterWidth: 0 } }, 2)
  }
  const direct = async (node: string, action: NodeAction, force = false) => {
    const { done, impact } = await world.control.directNode({ node, action, forMs: 0, disk: 0, force })
    return { done, ...impact }
  }
  const listed = async (disk: number) => (await world.machine.queries.diskChunks(disk, 0, 1000)).length
  const refusal = async () => (await world.control.status()).codes.find(({ code }) => code === 'PUTS_REFUSED')

  it('drains the last node of a zone only by force when --min-zones asks for two', async () => {
    await make(['a', 'b', 'a', 'b', 'a'], 2, 2)
    const lease = await world.lease()
    for (let i = 0; i < 10; i++) await world.chunk(lease, i, 2, i < 5 ? [1, 2] : [3, 4])
    expect(await direct('s2', 'drain')).to.include({ done: true, fewerZones: 0, putsRefused: '' })
    await world.until('drained', async () => (await listed(2)) === 0)
    const putsRefused = 'only 1 zone could take chunks, but --min-zones requires 2'
    expect(await direct('s4', 'drain')).to.include({ done: false, chunks: 10, fewerZones: 10, stuck: 0, putsRefused })
    expect(await direct('s4', 'maintenance')).to.include({ done: false, belowFloor: 10, putsRefused })
    expect(await direct('s4', 'show')).to.include({ putsRefused })
    expect(await refusal()).to.equal(undefined)
    expect((await direct('s4', 'drain', true)).done).to.equal(true)
    await world.until('drained', async () => (await listed(4)) === 0)
    expect((await refusal())?.summary).to.include('--min-zones requires 2')
    // They are refused already.
    expect(await direct('s5', 'maintenance')).to.include({ putsRefused: '' })
  })

  it('tells writers the minimum number of zones', async () => {
    await make(['a', 'b', 'a'], 1, 2)
    expect(world.control.place({ chunks: 1, copies: 3 } as never).minZones).to.equal(2)
  })

  it('does not call disks full whose nodes are in maintenance', async () => {
    await make(['a', 'b'])
    for (const node of ['s1', 's2']) await direct(node, 'maintenance', true)
    expect((await refusal())?.summary)
      .to.include('in maintenance')
      .and.not.include('full')
  })

  it('needs force if puts would be refused, even for an empty node', async () => {
    await make(['a', 'b', 'a'], 1, 2)
    expect((await direct('s1', 'maintenance')).done).to.equal(true)
    await direct('s1', 'activate')
    for (const action of ['maintenance', 'drain', 'remove'] as const) {
      expect(await direct('s2', action)).to.include({ done: false, chunks: 0 })
    }
  })

  it('counts what would be left in too few zones, or with fewer copies than --min-copies', async () => {
    await make(['a', 'b', 'a', 'b'], 1, 2)
    const lease = await world.lease()
    const both = await world.chunk(lease, 0, 3, [1, 2, 3])
    await world.chunk(lease, 1, 3, [1, 2, 4])
    const found = await direct('s2', 'maintenance')
    expect(found).to.include({ done: false, chunks: 2, belowFloor: 0, fewerZones: 1, putsRefused: '' })
    expect(found.examples?.[0]).to.equal(both)
    await world.stop()
    await make(['a', 'b', 'a', 'b'], 3)
    await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    expect(await direct('s1', 'maintenance')).to.include({ done: false, belowFloor: 1, lastCopy: 0, putsRefused: '' })
    expect((await direct('s1', 'drain')).done).to.equal(true)
  })

  it('removes a dead node without a warning when no chunk falls below a minimum because of it', async () => {
    await make(['a', 'b', 'a'], 3, 2)
    await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    world.node(2).kill()
    await world.until('down', async () => (await world.machine.queries.disk(2))?.live === false)
    expect((await direct('s2', 'remove')).done).to.equal(true)
  })

  it('does not start a drain without space, and leaves some to clients when forced', async () => {
    await make(['a', 'b', 'a', 'b'])
    world.chunkBytes = 4 * mib
    const lease = await world.lease()
    const others = [2, 3, 4]
    for (let i = 0; i < 60; i++) {
      const without = others[i % 3]
      await world.chunk(lease, i, 3, [1, ...others.filter((number) => number !== without)])
    }
    let freeMib = 60
    for (const node of world.nodes) {
      const before = node.chunks.size
      node.capacityBytes = 400 * mib
      const free = (): number => freeMib * mib - (node.chunks.size - before) * 4 * mib
      Object.defineProperty(node, 'freeForNewBytes', { get: free })
    }
    await world.advance(1000)
    // Of 60 MiB each keeps 32 for clients: seven chunks fit.
    const room = { moveBytes: 240 * mib, roomBytes: 3 * 7 * 4 * mib }
    expect(await direct('s1', 'drain')).to.include({ done: false, stuck: 0, ...room })
    expect((await direct('s1', 'drain', true)).done).to.equal(true)
    await world.advance(20_000)
    expect(await listed(1)).to.be.within(60 - 3 * 9, 60 - 3 * 7)
    expect(world.control.place({ chunks: 1, copies: 3, chunkBytes: 4 * mib }).placements?.[0]?.disks).to.have.length(3)
    expect(await refusal()).to.equal(undefined)
    const codes = async (): Promise<unknown> => (await world.control.status()).codes?.map(({ code }) => code)
    expect(await codes()).to.deep.equal(['DRAIN_STUCK'])
    freeMib = 200
    await world.until('drained', async () => (await listed(1)) === 0)
    expect(await codes()).to.deep.equal([])
  })

  /**
   * MiB that a drain leaves of 172 on its only target, which keeps 32 for clients. A copy uses `takesMib` and lasts
   * `copyMs`.
   */
  const leftByDrain = async (takesMib: number, copyMs: number): Promise<number> => {
    await make(['a', 'b', 'a', 'b'])
    world.chunkBytes = 4 * mib
    const lease = await world.lease()
    for (let i = 0; i < 50; i++) await world.chunk(lease, i, 3, [1, 2, 3])
    const target = Object.assign(world.node(4), { capacityBytes: 400 * mib, copyMs })
    Object.defineProperty(target, 'freeForNewBytes', { get: () => (172 - target.chunks.size * takesMib) * mib })
    await world.advance(1000)
    await direct('s1', 'drain', true)
    await world.advance(60_000)
    return target.freeForNewBytes / mib
  }

  it('leaves clients their reserve although heartbeats arrive during copies', async () => {
    expect(await leftByDrain(4, 1200)).to.equal(32)
  })

  it('leaves clients their reserve although replicas use more space than their length', async () => {
    expect(await leftByDrain(5, 0)).to.equal(32)
  })
})
