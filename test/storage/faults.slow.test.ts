/** The storage node when disks, clients and orders misbehave: what it aborts, reports to meta, and keeps serving. */

import { open, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import { StoreError } from '../../src/model/errors.ts'
import { fenceOf } from '../../src/model/fence.ts'
import type { ExtentFile } from '../../src/ports/extents.ts'
import type { IoKind } from '../../src/core/health/disk.ts'
import { unavailableDisk } from '../../src/storage/unavailable-disk.ts'
import type { DiskEngine } from '../../src/storage/types.ts'
import type { holdfast } from '../../src/wire/messages.ts'
import { storageMethods } from '../../src/wire/methods.ts'
import { until } from '../drivers/grpc/kit.ts'
import { fastClock } from '../sdk/fakes/net.ts'
import { ChunkClient, chunkBytes, clusterId, World } from './kit.ts'

const MiB = 1024 * 1024

/** Flips a bit in the stored copy of `bytes`. Both buffered and direct reads see it. */
async function flipStored(engine: DiskEngine | undefined, bytes: Uint8Array): Promise<void> {
  if (engine === undefined) throw new Error('no engine')
  for (const name of await readdir(engine.path)) {
    if (!name.startsWith('extent-')) continue
    const handle = await open(join(engine.path, name), 'r+')
    try {
      const at = (await handle.readFile()).indexOf(bytes.subarray(0, 4096))
      if (at < 0) continue
      await handle.write(Uint8Array.of((bytes[0] ?? 0) ^ 1), 0, 1, at)
      return
    } finally {
      await handle.close()
    }
  }
  throw new Error('the bytes are in no extent')
}

/** An empty disk that fails on request, as if an I/O of the given kind had hung. */
function hangable(number: number): { engine: DiskEngine; hang: (kind: IoKind) => void } {
  const id = String(number).repeat(32)
  const lost = unavailableDisk({ id, path: `/d${number}`, clusterId, clusterIncarnation: 1, reason: '' })
  const failing: ((reason: Error) => void)[] = []
  let hungIn: IoKind | undefined
  const engine: DiskEngine = {
    ...lost,
    adopt: () => Promise.resolve(),
    status: () => ({ ...lost.status(), state: hungIn === undefined ? 'ok' : 'failed' }),
    onFailed: (handler) => failing.push(handler),
    get hungIn() {
      return hungIn
    },
  }
  const hang = (kind: IoKind): void => {
    hungIn = kind
    for (const handler of failing) handler(new Error('no answer'))
  }
  return { engine, hang }
}

/** Changes every extent file of the next `disks` disks that the world opens. */
function changeExtents(world: World, disks: number, change: (file: ExtentFile) => void): void {
  let left = disks
  const changed = async (opening: Promise<ExtentFile>): Promise<ExtentFile> => {
    const file = await opening
    // As without O_DSYNC, so that a small write gets the faults of both calls.
    file.writeSynced = async (pieces, offset) => {
      let at = offset
      for (const piece of pieces) {
        await file.write(piece, at)
        at += piece.length
      }
      return 'unsynced'
    }
    change(file)
    return file
  }
  world.wrapExtents = (files) => {
    if (left-- <= 0) return files
    return {
      ...files,
      open: (number) => changed(files.open(number)),
      create: (number, size) => changed(files.create(number, size)),
    }
  }
}

describe('storage node faults', () => {
  let world: World
  beforeEach(async () => {
    world = await World.start()
  })
  afterEach(() => world.stop())

  it('exits when a hung disk blocks the index of another disk, without marking that one failed', async () => {
    const disks = [1, 2, 3].map(hangable)
    await world.readyNode('s1', { engines: disks.map(({ engine }) => engine) })
    const failed = (): number[] =>
      world.meta.heartbeats().map((beat) => beat.disks.filter(({ state }) => state === 'failed').length)
    disks[0]?.hang('sync')
    await until(() => failed().includes(1), 'the first one is told')
    expect(world.fatals).deep.equal([])
    disks[1]?.hang('index')
    expect(world.fatals[0]?.message).match(/^disks \/d1, \/d2 are not responding/)
    await until(() => world.meta.received.some(({ goodbye }) => Boolean(goodbye)), 'it says goodbye')
    expect(Math.max(...failed())).equal(1)
  })

  it('also exits when the hung disk never finished opening', async () => {
    const disk = hangable(1)
    const identity = { id: '2'.repeat(32), path: '/d2', clusterId, clusterIncarnation: 1 }
    const lost = unavailableDisk({ ...identity, reason: 'no answer', hungIn: 'index' })
    await world.readyNode('s1', { engines: [disk.engine], late: [Promise.resolve({ engines: [lost], faults: [] })] })
    await until(() => world.meta.heartbeats().at(-1)?.disks.length === 2, 'both are told')
    expect(world.fatals).deep.equal([])
    disk.hang('index')
    expect(world.fatals[0]?.message).match(/^disks \/d1, \/d2 are not responding/)
  })

  it('aborts a put that receives no data on an active stream, and frees its memory', async () => {
    let speed = 50
    world.env = { ...world.env, clock: fastClock(() => speed) }
    const { address } = await world.readyNode('s1', { arenaBytes: 9 * MiB, metaSilenceMs: 200_000 })
    const client = new ChunkClient(world.env, address)
    // On the fast clock, a slow admission would count as a stuck arena. Puts are admitted in order.
    speed = 1
    client.stream.send({ request: 1, putBegin: { id: 60, length: 8 * MiB } })
    client.bytes(1, chunkBytes(MiB))
    const small = chunkBytes(100)
    client.put(2, { id: 62, ...world.sums(small) }, small)
    await until(() => client.done.has(2), 'a later put is stored')
    speed = 50
    let request = 3
    await until(() => {
      client.stream.send({ request: request++, get: { id: 999 } })
      return client.answered(1)
    }, 'it is given up')
    expect(client.failures.get(1)?.code).equal('TIMEOUT')
    // The next put must not time out while its bytes cross the socket.
    speed = 1
    const other = new ChunkClient(world.env, address)
    const whole = chunkBytes(8 * MiB)
    other.put(1, { id: 61, ...world.sums(whole) }, whole)
    await until(() => other.answered(1), 'another one finds room')
    expect(other.done.has(1)).equal(true)
  })

  it('does not confuse an operation with a cancelled one that had the same request number', async () => {
    const { address } = await world.readyNode()
    const { env } = world
    const big = chunkBytes(8 * MiB)
    const writer = new ChunkClient(env, address)
    writer.put(1, { id: 70, ...world.sums(big) }, big)
    await until(() => writer.answered(1), 'it is stored')
    const client = new ChunkClient(env, address)
    client.stream.pause()
    for (let i = 1; i <= 4; i++) client.stream.send({ request: i, get: { id: 70 } })
    const half = chunkBytes(100_000)
    for (let i = 1; i <= 4; i++) {
      client.stream.send({ request: i, cancel: {} })
      client.stream.send({ request: i, putBegin: { id: 70 + i, length: 200_000 } })
      client.stream.send({ request: i, putData: { data: half } })
    }
    client.stream.send({ request: 9, get: { id: 999 } })
    client.stream.resume()
    await until(() => client.failures.has(9), 'all of it was taken')
    for (let i = 1; i <= 4; i++) client.stream.send({ request: i, putData: { data: half } })
    await until(() => [1, 2, 3, 4].every((i) => client.answered(i)), 'the puts are answered')
    expect(client.failures.size).equal(1)
  })

  it('reports a corrupt replica in every heartbeat until one is acknowledged', async () => {
    const { address, engines } = await world.readyNode()
    const client = new ChunkClient(world.env, address)
    const bytes = chunkBytes(100_000)
    client.put(1, { id: 31 }, bytes)
    await until(() => client.done.has(1), 'it is stored')
    await flipStored(engines[0], bytes)
    world.meta.beats = false
    client.stream.send({ request: 2, get: { id: 31, disk: 1 } })
    await until(() => client.failures.has(2), 'the read is refused')
    expect(client.failures.get(2)?.code).equal('CORRUPT')
    const telling = (): number => world.meta.heartbeats().filter((beat) => beat.corrupt.length > 0).length
    await until(() => telling() > 3, 'it is told again and again')
    expect(world.meta.heartbeats().at(-1)?.corrupt[0]).include({ chunk: 31, disk: 1 })
    world.meta.beats = true
    await until(() => world.meta.heartbeats().at(-1)?.corrupt.length === 0, 'it is told no more')
  })

  it('reports findings from before its registration', async () => {
    world.meta.refusal = new StoreError('NOT_LEADER', 'not here')
    const { node, engines } = await world.node('s1')
    const [engine] = engines
    if (engine === undefined) throw new Error('no engine')
    const bytes = chunkBytes(100_000)
    const request = { id: 32, length: bytes.length, lease: 0 }
    const writer = await engine.beginPut(request, new AbortController().signal)
    writer.write(bytes)
    await writer.commit()
    await flipStored(engine, bytes)
    expect(await engine.verify(32)).equal('corrupt')
    world.meta.refusal = undefined
    await until(() => node.ready(), 'it is attached')
    const told = (): boolean => world.meta.heartbeats().some((beat) => beat.corrupt[0]?.chunk === 32)
    await until(told, 'meta hears of it')
  })

  it('keeps serving from its other disk when one fails, and reports the failure at once', async () => {
    let failing = false
    changeExtents(world, 1, (file) => {
      const sync = file.sync.bind(file)
      file.sync = () => (failing ? Promise.reject(new Error('EIO: i/o error, fdatasync')) : sync())
    })
    const { address, node } = await world.readyNode('s1', { disks: 2 })
    const client = new ChunkClient(world.env, address)
    const bytes = chunkBytes(100_000)
    client.put(1, { id: 1, disk: 1 }, bytes)
    client.put(2, { id: 2, disk: 2 }, bytes)
    await until(() => client.done.has(1) && client.done.has(2), 'both disks take chunks')
    failing = true
    client.put(3, { id: 3, disk: 1 }, bytes)
    await until(() => client.answered(3), 'it is answered')
    expect(client.failures.get(3)?.code).equal('DISK_FAILED')
    await until(() => world.meta.diskStates() === 'failed,ok', 'meta hears of it')
    failing = false
    client.put(4, { id: 4, disk: 1 }, bytes)
    client.put(5, { id: 5 }, bytes)
    client.stream.send({ request: 6, get: { id: 2, disk: 2 } })
    client.stream.send({ request: 7, get: { id: 1, disk: 1 } })
    await until(() => [4, 5].every((n) => client.answered(n)) && client.complete(6) && client.complete(7), 'all')
    expect(client.failures.get(4)?.code).equal('DISK_FAILED')
    expect(client.done.get(5)?.disk).equal(2)
    expect(client.received(6).equals(bytes)).equal(true)
    expect(client.failures.has(7)).equal(true)
    expect(node.ready()).equal(true)
  })

  it('keeps serving from its other disk on the same stream while one hangs, and answers requests for the hung disk', async () => {
    let hanging = false
    changeExtents(world, 1, (file) => {
      const [sync, read] = [file.sync.bind(file), file.read.bind(file)]
      file.sync = () => (hanging ? new Promise(() => undefined) : sync())
      file.read = (into, offset) => (hanging ? new Promise(() => undefined) : read(into, offset))
    })
    world.diskOptions = { health: { suspectMs: 1000, failMs: 3000 }, ioAtOnce: 4 }
    const { address } = await world.readyNode('s1', { disks: 2 })
    const client = new ChunkClient(world.env, address)
    const bytes = chunkBytes(100_000)
    client.put(1, { id: 1, disk: 1 }, bytes)
    client.put(2, { id: 2, disk: 2 }, bytes)
    await until(() => client.done.has(1) && client.done.has(2), 'both disks take chunks')
    hanging = true
    // More than a stream delivers at once, and more than a node reads at once.
    for (let i = 100; i < 130; i++) client.stream.send({ request: i, get: { id: 1, disk: 1 } })
    client.put(3, { id: 3, disk: 1 }, bytes)
    for (let i = 0; i < 20; i++) client.put(200 + i, { id: 200 + i, disk: 2 }, bytes)
    for (let i = 0; i < 20; i++) client.stream.send({ request: 300 + i, get: { id: 2, disk: 2 } })
    const others = (): boolean =>
      Array.from({ length: 20 }, (_, i) => client.done.has(200 + i) && client.complete(300 + i)).every(Boolean)
    await until(others, 'the other disk serves')
    expect(client.answered(3)).equal(false)
    const state = (): string | undefined => world.meta.heartbeats().at(-1)?.disks[0]?.state
    await until(() => client.answered(3) && state() === 'failed', 'the disk that hangs is given up')
    expect(client.failures.get(3)?.code).equal('DISK_FAILED')
    await until(() => [...Array(30)].every((_, i) => client.complete(100 + i)), 'its readers are answered')
    expect(world.meta.heartbeats().some((beat) => beat.disks[0]?.state === 'suspect')).equal(true)
    expect(world.meta.heartbeats().at(-1)?.disks[0]?.reason).match(/no answer within/)
    expect(world.meta.heartbeats().at(-1)?.disks[1]?.state).equal('ok')
    expect(world.meta.heartbeats().every((beat) => beat.corrupt.length === 0)).equal(true)
  })

  it('frees the buffers of PutChunk calls that clients cancelled while their disk hangs', async () => {
    let hanging = false
    let letGo: () => void = () => undefined
    const held = new Promise<void>((resolve) => {
      letGo = resolve
    })
    changeExtents(world, 1, (file) => {
      const sync = file.sync.bind(file)
      file.sync = () => (hanging ? held.then(sync) : sync())
    })
    const { address, node } = await world.readyNode('s1', { disks: 2 })
    const data = chunkBytes(MiB)
    const put = (id: number, disk: number, signal?: AbortSignal): Promise<unknown> => {
      const request = { begin: { id, disk, length: data.length }, data }
      return world.env.net.call(address, storageMethods.putChunk, request, { timeoutMs: 60_000, signal })
    }
    const inflight = (): number | undefined =>
      node.samples().find(({ name }) => name === 'holdfast_chunk_inflight_bytes')?.value
    await put(1, 1)
    hanging = true
    const callers = Array.from({ length: 32 }, () => new AbortController())
    const calls = Promise.allSettled(callers.map(({ signal }, i) => put(100 + i, 1, signal)))
    await until(() => inflight() === 32 * MiB, 'they have all the room that there is', 30_000)
    for (const caller of callers) caller.abort()
    await calls
    await until(() => inflight() === 0, 'it is free again', 10_000)
    await put(2, 2)
    letGo()
  })

  it('stays up and reports it when all its disks have failed', async () => {
    let failing = false
    changeExtents(world, 2, (file) => {
      const write = file.write.bind(file)
      file.write = (data, offset) => (failing ? Promise.reject(new Error('EIO: i/o error')) : write(data, offset))
    })
    const { address, node } = await world.readyNode('s1', { disks: 2 })
    failing = true
    const client = new ChunkClient(world.env, address)
    const bytes = chunkBytes(100_000)
    for (const disk of [1, 2]) client.put(disk, { id: disk, disk }, bytes)
    await until(() => client.answered(1) && client.answered(2), 'both are answered')
    expect(node.notReady()).match(/all disks have failed/)
    await until(() => world.meta.diskStates() === 'failed,failed', 'meta hears of it')
    const states = node.samples().filter(({ name, value }) => name === 'holdfast_disk_state' && value === 1)
    expect(states.map(({ labels }) => labels?.['state'])).deep.equal(['failed', 'failed'])
  })

  it('stores chunks on its other disk when one cannot record the incarnation of a recovered cluster', async () => {
    let readOnly = false
    world.wrapFiles = (files) => {
      world.wrapFiles = (others) => others
      const write = (name: string, bytes: Uint8Array): Promise<void> =>
        readOnly ? Promise.reject(new Error('EROFS: read-only file system')) : files.write(name, bytes)
      return {
        ...files,
        write,
        read: (name) => files.read(name),
        overwrite: (name, bytes) => files.overwrite(name, bytes),
      }
    }
    const { address, engines } = await world.readyNode('s1', { disks: 2 })
    const { meta } = world
    const recover = async (incarnation: number): Promise<void> => {
      const before = meta.heartbeats().length
      meta.term = fenceOf(1, incarnation)
      meta.stream?.destroy(new StoreError('FENCED', 'register again'))
      await until(
        () => meta.heartbeats().length > before && meta.diskStates() === 'read-only,ok',
        'the node is back with one disk for writes',
      )
    }
    readOnly = true
    await recover(2)
    await recover(3)
    expect(engines.map((engine) => engine.clusterIncarnation)).deep.equal([1, 3])
    const client = new ChunkClient(world.env, address)
    client.put(1, { id: 5 }, chunkBytes(1000))
    await until(() => client.answered(1), 'it takes chunks')
    expect(client.done.get(1)?.disk).equal(2)
    expect(world.fatals).deep.equal([])
  })

  it('does not begin a delete that waited past its deadline', async () => {
    const { address, engines } = await world.readyNode()
    const client = new ChunkClient(world.env, address)
    client.put(1, { id: 1 }, chunkBytes(100))
    await until(() => client.done.has(1), 'it is stored')
    const [engine] = engines
    if (engine === undefined) throw new Error('no engine')
    let letGo: () => void = () => undefined
    const held = new Promise<'intact'>((resolve) => {
      letGo = () => resolve('intact')
    })
    engine.verify = () => held
    const { meta } = world
    for (let order = 1; order <= 4; order++) {
      meta.stream?.send({ order, term: 1, deadlineMs: 10_000, verify: { disk: 1, ids: [1] } })
    }
    const sentMs = performance.now()
    const late = meta.order({ delete: { disk: 1, generation: 1, ids: [1] }, deadlineMs: 20 })
    await until(() => performance.now() - sentMs > 100, 'the deadline has passed')
    letGo()
    expect((await late).code).equal('TIMEOUT')
    expect((await meta.order({ check: { disk: 1, ids: [1] } })).ids).deep.equal([])
  })

  it("does not hold up one disk's orders for another disk that does not answer", async () => {
    const { engines } = await world.readyNode('s1', { disks: 2 })
    const [engine] = engines
    if (engine === undefined) throw new Error('no engine')
    engine.verify = () => new Promise(() => undefined)
    const { meta } = world
    for (let order = 1; order <= 10; order++) {
      meta.stream?.send({ order, term: 1, deadlineMs: 60_000, verify: { disk: 1, ids: [1] } })
    }
    expect((await meta.order({ verify: { disk: 2, ids: [1] } })).ids).deep.equal([1])
    expect((await meta.order({ verify: { disk: 9, ids: [1] } })).code).equal('NOT_FOUND')
  })

  it('reports many findings in few heartbeats', async () => {
    const open = world.disk.bind(world)
    let tell: (id: number, finding: string) => void = () => undefined
    world.disk = async (arenaBytes) => {
      const engine = await open(arenaBytes)
      engine.onCorrupt = (handler) => {
        tell = handler
      }
      return engine
    }
    await world.readyNode()
    const chunks = 3000
    for (let id = 1; id <= chunks; id++) tell(id, 'a sum does not match')
    const telling = (): holdfast.v1.Heartbeat[] => world.meta.heartbeats().filter((beat) => beat.corrupt.length > 0)
    const told = (): Set<number> => new Set(telling().flatMap((beat) => beat.corrupt.map(({ chunk }) => chunk)))
    await until(() => told().size === chunks, 'all is told')
    await until(() => world.meta.heartbeats().at(-1)?.corrupt.length === 0, 'nothing is left to tell')
    expect(telling().length).lessThan(60)
    // More findings than the node keeps. It reports the number of dropped ones.
    for (let id = 1; id <= 5000; id++) tell(id, 'a sum does not match')
    await until(
      () => (world.meta.heartbeats().at(-1)?.disks[0]?.unnamedLosses ?? 0) === 5000 - 4096,
      'the rest is counted',
    )
  })
})
