/** A storage node's contact with meta: which leaders it follows or rejects, and what it refuses to do without one. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { fenceOf } from '../../../src/model/fence.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import type { DiskEngine } from '../../../src/storage/types.ts'
import { raftMethods } from '../../../src/wire/methods.ts'
import { until } from '../../drivers/grpc/kit.ts'
import { put } from '../../support/disk/world.ts'
import { ChunkClient, chunkBytes, clusterId, World } from '../kit.ts'

describe('storage node: contact with meta', () => {
  let world: World
  beforeEach(async () => {
    world = await World.start()
  })
  afterEach(() => world.stop())

  it('refuses writes and serves reads while meta is silent, and writes again after it is back', async () => {
    const { address, node } = await world.readyNode('s1', { metaSilenceMs: 300 })
    const client = new ChunkClient(world.env, address)
    const bytes = chunkBytes(100)
    client.put(1, { id: 1 }, bytes)
    await until(() => client.done.has(1), 'it is stored')
    world.meta.beats = false
    world.meta.refusal = new StoreError('NOT_LEADER', 'not here')
    await until(() => !node.ready(), 'contact is lost')
    expect(node.notReady()).equal('no contact with meta')
    client.put(2, { id: 2 }, bytes)
    client.stream.send({ request: 3, get: { id: 1 } })
    await until(() => client.answered(2) && client.complete(3), 'both are answered')
    expect(client.failures.get(2)?.code).equal('UNAVAILABLE')
    expect(client.received(3).equals(bytes)).equal(true)
    world.meta.beats = true
    world.meta.refusal = undefined
    world.meta.generation = 2
    await until(() => node.ready(), 'contact is back')
    client.put(4, { id: 4 }, bytes)
    await until(() => client.answered(4), 'it is stored')
    expect(client.done.get(4)?.generation).equal(2)
  })

  it('refuses writes before it is registered', async () => {
    world.meta.refusal = new StoreError('NOT_LEADER', 'not here')
    const { address } = await world.node('s1')
    const client = new ChunkClient(world.env, address)
    client.put(1, { id: 1 }, chunkBytes(100))
    await until(() => client.answered(1), 'it is answered')
    expect(client.failures.get(1)?.code).equal('UNAVAILABLE')
  })

  it('serves reads by disk number before it is registered, as after a power cut', async () => {
    world.meta.refusal = new StoreError('NOT_LEADER', 'not here')
    const { address, engines } = await world.node('s1', { disks: 2 })
    const bytes = chunkBytes(100_000)
    await put(engines[1] as DiskEngine, 7, bytes)
    const client = new ChunkClient(world.env, address)
    client.stream.send({ request: 1, get: { id: 7, disk: 12 } })
    client.stream.send({ request: 2, get: { id: 8, disk: 12 } })
    await until(() => client.complete(1) && client.complete(2), 'both are answered')
    expect(client.received(1).equals(bytes)).equal(true)
    expect(client.failures.get(2)?.code).equal('NOT_FOUND')
  })

  it('adopts the cluster id from meta, registers with it again, and rejects another one', async () => {
    const { node, engines } = await world.readyNode()
    expect(engines[0]?.clusterId).equal(clusterId)
    world.meta.clusterId = 'd'.repeat(32)
    const before = world.meta.attaches
    world.meta.stream?.destroy()
    await until(() => world.meta.attaches > before, 'it comes back')
    await until(() => world.fatals.length > 0, 'it gives up')
    expect(world.fatals[0]?.code).equal('WRONG_CLUSTER')
    expect(world.meta.received.flatMap((m) => m.register ?? []).at(-1)?.clusterId).equal(clusterId)
    expect(node.ready()).equal(false)
  })

  it('exits at once when another process has its name, but waits for that process to leave if it was attached before', async () => {
    const { node } = await world.readyNode()
    world.meta.refusal = new StoreError('LOCKED', 'node s1 runs elsewhere')
    const before = world.meta.attaches
    world.meta.stream?.destroy()
    await until(() => world.meta.attaches > before + 1, 'it tries again')
    expect(world.fatals).to.deep.equal([])
    await world.node('s1', {})
    await until(() => world.fatals.length > 0, 'the one that comes new gives up')
    expect(world.fatals[0]?.code).equal('LOCKED')
    world.meta.refusal = undefined
    await until(() => node.ready(), 'the first is back')
  })

  it('follows the leader that another meta node names', async () => {
    const other = await World.start()
    other.meta.refusal = new StoreError('NOT_LEADER', 'x', { details: { leader: [world.meta.address] } })
    const { node } = await world.node('s1', { meta: [other.meta.address] })
    await until(() => node.ready(), 'the node is attached')
    expect(other.meta.attaches).equal(1)
    await other.stop()
  })

  it('finds a restored meta node at an address that it was configured with, though the leader named others', async () => {
    const other = await World.start()
    other.meta.refusal = new StoreError('UNAVAILABLE', 'not restored yet')
    world.meta.members = [world.meta.address]
    const { node } = await world.node('s1', { meta: [world.meta.address, other.meta.address] })
    await until(() => node.ready() && world.meta.heartbeats().length > 2, 'the node is told where meta nodes are')
    const before = other.meta.attaches
    world.meta.refusal = new StoreError('UNAVAILABLE', 'gone')
    world.meta.stream?.destroy()
    await until(() => other.meta.attaches > before, 'it asks the other one')
    await other.stop()
  })

  it('switches from old meta nodes that still lead to the restored one, even if it was down during the restore', async () => {
    const restored = await World.start()
    const incarnation = 7
    restored.meta.term = fenceOf(1, incarnation)
    restored.meta.server.unary(raftMethods.hello, async () => ({ clusterId, clusterIncarnation: incarnation }))
    restored.meta.refusal = new StoreError('UNAVAILABLE', 'it does not lead yet')
    world.meta.members = [world.meta.address]
    const { node, engines } = await world.node('s1', { meta: [world.meta.address, restored.meta.address] })
    await until(() => world.meta.heartbeats().length > 0, 'it follows the old ones')
    await until(() => !node.ready(), 'it has left them')
    const { attaches } = restored.meta
    await until(() => restored.meta.attaches > attaches + 2, 'it tries again and again')
    expect(node.ready()).equal(false)
    restored.meta.refusal = undefined
    await until(() => node.ready(), 'it follows the restored one')
    expect(engines[0]?.clusterIncarnation).equal(incarnation)
    await restored.stop()
  })

  it('refuses a leader of a lower term than it has seen', async () => {
    world.meta.term = 5
    const { node } = await world.readyNode()
    world.meta.term = 4
    const before = world.meta.attaches
    world.meta.stream?.destroy()
    await until(() => world.meta.attaches >= before + 2, 'it tries again and again')
    expect(node.ready()).equal(false)
    world.meta.term = 6
    await until(() => node.ready(), 'a later leader is accepted')
  })

  it('ignores the fence of another cluster', async () => {
    world.meta.term = 5
    // One wrong reply among many is not fatal.
    const { node } = await world.readyNode('s1', { meta: Array.from({ length: 8 }, () => world.meta.address) })
    const registers = (): holdfast.v1.Register[] => world.meta.received.flatMap(({ register }) => register ?? [])
    const own = world.meta.clusterId
    world.meta.clusterId = 'd'.repeat(32)
    world.meta.term = fenceOf(7, 2)
    const before = registers().length
    world.meta.stream?.destroy()
    await until(() => registers().length > before, 'it meets the other cluster')
    world.meta.clusterId = own
    world.meta.term = 6
    await until(() => registers().length > before + 1 && node.ready(), 'its own leader is accepted')
    expect(registers().at(-1)?.termSeen).equal(5)
  })

  it('records a metadata recovery on its disks, and rejects leaders from before it in any term', async () => {
    world.meta.term = fenceOf(2, 3)
    const { node, engines } = await world.readyNode('s1', { disks: 2 })
    expect(engines.map((engine) => engine.clusterIncarnation)).deep.equal([3, 3])
    world.meta.term = fenceOf(1_000_000, 2)
    const before = world.meta.attaches
    world.meta.stream?.destroy()
    await until(() => world.meta.attaches >= before + 2, 'it tries again and again')
    expect(node.ready()).equal(false)
    const registered = world.meta.received.flatMap((message) => message.register ?? []).at(-1)
    expect(registered?.termSeen).equal(fenceOf(2, 3))
  })

  it('says goodbye when it stops', async () => {
    const { node } = await world.readyNode()
    await node.stop()
    await until(() => world.meta.received.some((message) => message.goodbye), 'meta hears it')
  })

  it('reports every disk with its state in heartbeats', async () => {
    await world.readyNode('s1', { disks: 2 })
    await until(() => world.meta.heartbeats().length > 2, 'heartbeats come')
    expect(world.meta.diskStates()).equal('ok,ok')
    expect(
      world.meta
        .heartbeats()
        .at(-1)
        ?.disks.every((disk) => disk.capacityBytes > 0),
    ).equal(true)
  })
})
