/** A storage node with one disk that is slow to open. */

import { expect } from 'chai'
import { StoreError } from '../../src/model/errors.ts'
import { fenceOf } from '../../src/model/fence.ts'
import type { OpenedDisks } from '../../src/storage/disks.ts'
import type { DiskEngine } from '../../src/storage/types.ts'
import { until } from '../drivers/grpc/kit.ts'
import { put } from '../support/disk/world.ts'
import { ChunkClient, chunkBytes, World } from './kit.ts'
import { turn } from '../support/turns.ts'

describe('a storage node with a disk that is slow to open', () => {
  let world: World
  beforeEach(async () => {
    world = await World.start()
  })
  afterEach(() => world.stop())

  async function ready() {
    let end: (opened: OpenedDisks) => void = () => undefined
    const late = new Promise<OpenedDisks>((resolve) => {
      end = resolve
    })
    const { address } = await world.readyNode('s1', { late: [late] })
    return { end, client: new ChunkClient(world.env, address) }
  }

  const registered = (): number[] => world.meta.received.flatMap(({ register }) => register?.disks.length ?? [])

  it('serves the other disks at once, and the slow one as soon as it is open', async () => {
    const { end, client } = await ready()
    const bytes = chunkBytes(100)
    client.put(1, { id: 1, disk: 1 }, bytes)
    client.stream.send({ request: 2, get: { id: 7, disk: 2 } })
    await until(() => client.answered(1) && client.answered(2), 'both are answered')
    expect(client.done.has(1)).equal(true)
    expect(client.failures.get(2)?.code).equal('UNAVAILABLE')

    const says = (): unknown => world.meta.heartbeats().at(-1)?.complete
    expect(says()).equal(false)
    const broken: unknown[] = []
    world.meta.stream?.onClose(() => broken.push('the stream of before'))
    const engine = await world.disk()
    await put(engine, 7, bytes)
    end({ engines: [engine], faults: [] })
    await until(() => registered().includes(2), 'it registers with both disks')
    await until(() => world.meta.heartbeats().at(-1)?.disks.length === 2, 'it reports both')
    expect(says()).equal(true)
    expect(broken).deep.equal([])
    client.stream.send({ request: 3, get: { id: 7, disk: 2 } })
    client.put(4, { id: 4, disk: 2 }, bytes)
    await until(() => client.complete(3) && client.answered(4), 'both are answered')
    expect(client.received(3).equals(bytes)).equal(true)
    expect(client.done.get(4)).include({ disk: 2, generation: 1 })
  })

  it('reports to meta when the slow disk fails to open', async () => {
    const { end, client } = await ready()
    end({ engines: [], faults: [{ path: '/d2', reason: 'broken' }] })
    await until(() => world.meta.heartbeats().at(-1)?.faults.length === 1, 'it is told')
    expect(world.meta.heartbeats().at(-1)?.complete).equal(false)
    client.stream.send({ request: 1, get: { id: 7, disk: 2 } })
    await until(() => client.answered(1), 'it is answered')
    expect(client.failures.get(1)?.code).equal('NOT_FOUND')
  })

  // A client takes NOT_FOUND for a wrong address, and does not wait.
  it('lets a put retry until the slow disk is open and has its number', async () => {
    const { end, client } = await ready()
    const failureOf = async (request: number, disk: number) => {
      client.put(request, { id: request, disk }, chunkBytes(100))
      await until(() => client.answered(request), 'it is answered')
      return client.failures.get(request)?.code
    }
    expect(await failureOf(1, 2)).equal('UNAVAILABLE')

    const registrations: (() => void)[] = []
    world.meta.registrations = registrations
    end({ engines: [await world.disk()], faults: [] })
    await until(() => registrations.length === 1, 'it registers anew')
    expect(await failureOf(2, 2)).equal('UNAVAILABLE')

    for (const register of registrations) register()
    await until(() => world.meta.heartbeats().at(-1)?.disks.length === 2, 'it reports both')
    expect([await failureOf(3, 2), await failureOf(4, 3)]).deep.equal([undefined, 'NOT_FOUND'])
  })

  /** A promise and its resolver. */
  function opening() {
    let end: (engine: DiskEngine) => void = () => undefined
    const late = new Promise<OpenedDisks>((resolve) => {
      end = (engine) => resolve({ engines: [engine], faults: [] })
    })
    return { late, end }
  }

  /** Waits until meta has a registration, and no event-loop iteration longer. */
  async function attached(): Promise<void> {
    while (world.meta.attaches === 0) await turn()
  }

  it('adds disks that open while meta registers the node under a later incarnation', async () => {
    const disks = await Promise.all([world.disk(), world.disk(), world.disk()])
    for (const disk of disks) await disk.adopt(world.meta.clusterId, 's1', 1)
    world.meta.term = fenceOf(5, 2)
    const { late, end } = opening()
    const [one, two, three] = disks as [DiskEngine, DiskEngine, DiskEngine]
    const { node } = await world.node('s1', { engines: [one, two], late: [late] })
    end(three)
    await until(() => node.ready() && world.meta.heartbeats().at(-1)?.disks.length === 3, 'all are reported')
    expect(disks.map((disk) => disk.status().state)).deep.equal(['ok', 'ok', 'ok'])
    expect(disks.map((disk) => disk.clusterIncarnation)).deep.equal([2, 2, 2])
  })

  it('keeps one stream to meta when a disk joins before the first one is registered', async () => {
    const { late, end } = opening()
    const registrations: (() => void)[] = []
    world.meta.registrations = registrations
    const { node } = await world.node('s1', { late: [late] })
    await until(() => registrations.length === 1, 'it registers')
    end(await world.disk())
    await until(() => registrations.length === 2, 'it registers anew')
    for (const register of registrations) register()
    await until(() => node.ready() && world.meta.open === 1, 'the first stream has ended')
    await until(() => world.meta.heartbeats().at(-1)?.disks.length === 2, 'it reports both')
  })

  it('writes no cluster id to an empty disk that meta has not accepted', async () => {
    const known = await world.disk()
    await known.adopt(world.meta.clusterId, 's1', 1)
    const empty = await world.disk()
    const { late, end } = opening()
    await world.node('s1', { engines: [known], late: [late] })
    await attached()
    world.meta.refusal = new StoreError('CONDITION_FAILED', 'it is empty, while another disk of the node is missing')
    end(empty)
    await until(() => world.meta.attaches > 2, 'it was refused')
    expect(empty.clusterId).equal(undefined)
  })
})
