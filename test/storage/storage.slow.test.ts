/**
 * The storage node as clients and meta see it: over gRPC, on real disks.
 */

import type { TextMetrics } from '../../src/drivers/telemetry/metrics-text.ts'
import { expect } from 'chai'
import { StoreError } from '../../src/model/errors.ts'
import { limits } from '../../src/model/limits.ts'
import type { NetClient } from '../../src/ports/net.ts'
import { storageMethods } from '../../src/wire/methods.ts'
import { until } from '../drivers/grpc/kit.ts'
import { ChunkClient, chunkBytes, World } from './kit.ts'
import { codeOf } from '../support/outcomes.ts'

const MiB = 1024 * 1024

/** Streams that are opened to an address from now on. */
function openedOf(net: NetClient, address: string): { destroy(): void }[] {
  const opened: { destroy(): void }[] = []
  const open = net.open.bind(net)
  net.open = (to, method) => {
    const stream = open(to, method)
    if (to === address) opened.push(stream)
    return stream
  }
  return opened
}

describe('storage node', () => {
  let world: World
  beforeEach(async () => {
    world = await World.start()
  })
  afterEach(() => world.stop())

  describe('puts and gets', () => {
    it('stores chunks with and without checksums and reads them back', async () => {
      const { address } = await world.readyNode()
      const client = new ChunkClient(world.env, address)
      const big = chunkBytes(3 * MiB + 17)
      const small = chunkBytes(5)
      client.put(1, { id: 11, disk: 1, lease: 1, ...world.sums(big) }, big)
      client.put(2, { id: 12, disk: 0, lease: 1 }, small)
      await until(() => client.answered(1) && client.answered(2), 'both are answered')
      expect(client.done.get(1)).include({ id: 11, disk: 1, generation: 1 })
      expect(client.done.get(1)?.blockSums.length).equal(0)
      expect(Buffer.from(client.done.get(2)?.root ?? []).equals(world.sums(small).root)).equal(true)
      expect(Buffer.from(client.done.get(2)?.blockSums ?? []).equals(world.sums(small).blockSums)).equal(true)
      client.stream.send({ request: 3, get: { id: 11 } })
      client.stream.send({ request: 4, get: { id: 12, disk: 1 } })
      client.stream.send({ request: 5, get: { id: 11, offset: 70_000, length: 10 } })
      await until(() => client.complete(3) && client.complete(4) && client.complete(5), 'all come back')
      expect(client.received(3).equals(big)).equal(true)
      expect(client.received(4).equals(small)).equal(true)
      expect(client.begins.get(5)).include({ offset: 65_536, length: big.length })
      expect(
        client
          .received(5)
          .subarray(70_000 - 65_536, 70_010 - 65_536)
          .equals(big.subarray(70_000, 70_010)),
      ).equal(true)
      client.stream.end()
      await until(() => client.closed !== 'open', 'the stream ends in order')
      expect(client.closed).equal(undefined)
    })

    it('takes interleaved puts on one stream', async () => {
      const { address } = await world.readyNode()
      const client = new ChunkClient(world.env, address)
      const chunks = Array.from({ length: 8 }, () => chunkBytes(MiB + 100))
      chunks.forEach((bytes, i) => client.stream.send({ request: i, putBegin: { id: 100 + i, length: bytes.length } }))
      for (let at = 0; at < MiB + 100; at += 200_000) {
        chunks.forEach((bytes, i) =>
          client.stream.send({ request: i, putData: { data: bytes.subarray(at, at + 200_000) } }),
        )
      }
      await until(() => chunks.every((_, i) => client.answered(i)), 'all are answered')
      expect(client.done.size).equal(8)
      for (const [i, bytes] of chunks.entries()) {
        expect(Buffer.from(client.done.get(i)?.root ?? []).equals(world.sums(bytes).root)).equal(true)
      }
    })

    it('answers each bad put with a failure and serves the others', async () => {
      const { address } = await world.readyNode()
      const client = new ChunkClient(world.env, address)
      const bytes = chunkBytes(1000)
      const wrong = { ...world.sums(bytes), blockSums: new Uint8Array(8) }
      client.put(1, { id: 1, ...wrong }, bytes)
      client.put(2, { id: 0 }, bytes)
      client.put(3, { id: 2, length: 9 * MiB }, bytes)
      client.put(4, { id: 3, length: 10 }, bytes)
      client.put(5, { id: 4, disk: 9 }, bytes)
      client.put(6, { id: 5, blockSums: new Uint8Array(7) }, bytes)
      client.put(7, { id: 6 }, bytes)
      await until(() => [1, 2, 3, 4, 5, 6, 7].every((n) => client.answered(n)), 'all are answered')
      const codes = [1, 2, 3, 4, 5, 6].map((n) => client.failures.get(n)?.code)
      expect(codes).deep.equal([
        'CORRUPT',
        'INVALID_ARGUMENT',
        'INVALID_ARGUMENT',
        'INVALID_ARGUMENT',
        'NOT_FOUND',
        'INVALID_ARGUMENT',
      ])
      expect(client.done.has(7)).equal(true)
    })

    it('answers CONFLICT to different bytes under an existing id, and acknowledges identical ones', async () => {
      const { address } = await world.readyNode()
      const client = new ChunkClient(world.env, address)
      const bytes = chunkBytes(100_000)
      for (const [request, body] of [bytes, bytes, chunkBytes(100_000)].entries()) {
        client.put(request, { id: 7, ...world.sums(body) }, body)
        await until(() => client.answered(request), 'it is answered')
      }
      expect([client.done.has(0), client.done.has(1)]).deep.equal([true, true])
      expect(client.failures.get(2)?.code).equal('CONFLICT')
    })

    it('aborts cancelled puts and cleans up after a broken stream', async () => {
      const { address, engines } = await world.readyNode('s1', { arenaBytes: 20 * MiB })
      const half = chunkBytes(4 * MiB)
      for (let round = 0; round < 4; round++) {
        const client = new ChunkClient(world.env, address)
        client.stream.send({ request: 1, putBegin: { id: 50, length: 8 * MiB } })
        client.bytes(1, half)
        client.stream.send({ request: 2, putBegin: { id: 51, length: 8 * MiB } })
        client.stream.send({ request: 2, cancel: {} })
        client.stream.send({ request: 3, get: { id: 999 } })
        await until(() => client.failures.has(3), 'the stream is served')
        client.stream.destroy()
      }
      const client = new ChunkClient(world.env, address)
      const whole = chunkBytes(8 * MiB)
      client.put(1, { id: 52, ...world.sums(whole) }, whole)
      await until(() => client.answered(1), 'there is room again')
      expect(client.done.has(1)).equal(true)
      expect(engines[0]?.status().chunks).equal(1)
    })

    it('keeps putting when the arena is smaller than what is sent at once', async () => {
      const { address } = await world.readyNode('s1', { arenaBytes: 20 * MiB })
      const client = new ChunkClient(world.env, address)
      const bytes = chunkBytes(4 * MiB)
      const sums = world.sums(bytes)
      for (let i = 0; i < 24; i++) client.put(i, { id: 200 + i, ...sums }, bytes)
      await until(
        () => Array.from({ length: 24 }, (_, i) => client.answered(i)).every(Boolean),
        'all are answered',
        30_000,
      )
      expect(client.failures.size).equal(0)
    })

    it('accepts a small chunk inline in the first message of its put', async () => {
      const { address } = await world.readyNode()
      const client = new ChunkClient(world.env, address)
      const body = chunkBytes(limits.inlineBytesMax)
      const begin = { id: 400, length: body.length, ...world.sums(body), data: body }
      client.stream.send({ request: 1, putBegin: begin })
      await until(() => client.answered(1), 'it is answered')
      expect(client.done.get(1)?.id).equal(400)
    })

    it('keeps bytes that arrive before their chunk has a buffer', async () => {
      const { address } = await world.readyNode('s1', { arenaBytes: 20 * MiB })
      const { stream, ...client } = new ChunkClient(world.env, address)
      const bodies = [1, 2, 3].map(() => chunkBytes(8 * MiB))
      const send = (request: number, from: number, to: number): void => {
        const body = bodies[request - 1] as Uint8Array
        for (let at = from; at < to; at += MiB / 2) {
          stream.send({ request, putData: { data: body.subarray(at, at + MiB / 2) } })
        }
      }
      for (const [at, body] of bodies.entries()) {
        stream.send({ request: at + 1, putBegin: { id: 300 + at, length: body.length, ...world.sums(body) } })
      }
      // Two chunks fit. The data of the third waits while they proceed.
      send(3, 0, 2 * MiB)
      for (const request of [1, 2]) send(request, 0, 8 * MiB)
      send(3, 2 * MiB, 8 * MiB)
      await until(() => client.done.size + client.failures.size === 3, 'all are answered', 30_000)
      expect([...client.failures.values()]).deep.equal([])
    })

    it('closes a stream that reuses a request number or sends an empty message', async () => {
      const { address } = await world.readyNode()
      const twice = new ChunkClient(world.env, address)
      twice.stream.send({ request: 1, putBegin: { id: 1, length: 10 } })
      twice.stream.send({ request: 1, putBegin: { id: 2, length: 10 } })
      const empty = new ChunkClient(world.env, address)
      empty.stream.send({ request: 1 })
      await until(() => twice.closed !== 'open' && empty.closed !== 'open', 'both are broken')
      expect(twice.closed).include({ code: 'INVALID_ARGUMENT' })
      expect(empty.closed).include({ code: 'INVALID_ARGUMENT' })
    })

    it('does not read ahead for a client that stopped reading', async () => {
      const { address, engines } = await world.readyNode()
      const bytes = chunkBytes(8 * MiB)
      const { env } = world
      const writer = new ChunkClient(env, address)
      writer.put(1, { id: 300, ...world.sums(bytes) }, bytes)
      await until(() => writer.answered(1), 'it is stored')
      const engine = engines[0]
      if (engine === undefined) throw new Error('no engine')
      let read = 0
      const openRead = engine.openRead.bind(engine)
      engine.openRead = async (id, offset, length) => {
        const reader = await openRead(id, offset, length)
        const next = reader.next.bind(reader)
        reader.next = async (room) => {
          const piece = await next(room)
          read += piece?.length ?? 0
          return piece
        }
        return reader
      }
      const slow = new ChunkClient(env, address)
      slow.stream.pause()
      const gets = 32
      for (let i = 0; i < gets; i++) slow.stream.send({ request: i, get: { id: 300 } })
      let before = -1
      await until(() => {
        const still = before === read && read > 0
        before = read
        return still
      }, 'reading stands still')
      expect(read).lessThan(gets * 8 * MiB * 0.25)
      slow.stream.resume()
      await until(() => Array.from({ length: gets }, (_, i) => slow.complete(i)).every(Boolean), 'all come', 30_000)
      expect(slow.received(gets - 1).equals(bytes)).equal(true)
    })

    it('serves a chunk of whichever disk has it while another one hangs', async () => {
      const { address, engines } = await world.readyNode('s1', { disks: 2 })
      const bytes = chunkBytes(100_000)
      const client = new ChunkClient(world.env, address)
      client.put(1, { id: 301, ...world.sums(bytes) }, bytes)
      await until(() => client.done.has(1), 'it is stored')
      const [missing] = await Promise.all(engines.map((engine) => engine.missing([301])))
      const other = engines[missing?.length === 1 ? 0 : 1]
      if (other === undefined) throw new Error('no engine')
      other.openRead = () => new Promise(() => undefined)
      client.stream.send({ request: 2, get: { id: 301 } })
      await until(() => client.complete(2), 'it comes')
      expect(client.received(2).equals(bytes)).equal(true)
    })

    it('serves unary PutChunk and GetChunk up to 1 MiB', async () => {
      const { address } = await world.readyNode()
      const { net } = world.env
      const bytes = chunkBytes(MiB)
      const done = await net.call(
        address,
        storageMethods.putChunk,
        { begin: { id: 21, length: bytes.length }, data: bytes },
        { timeoutMs: 5000 },
      )
      expect(Buffer.from(done.root).equals(world.sums(bytes).root)).equal(true)
      const got = await net.call(address, storageMethods.getChunk, { id: 21 }, { timeoutMs: 5000 })
      expect(Buffer.from(got.data).equals(bytes)).equal(true)
      const call = (request: object): Promise<string> =>
        codeOf(net.call(address, storageMethods.getChunk, request, { timeoutMs: 5000 }))
      expect(await call({ id: 0 })).equal('INVALID_ARGUMENT')
      expect(await call({ id: 99 })).equal('NOT_FOUND')
      expect(await call({ id: 21, disk: 7 })).equal('NOT_FOUND')
      expect(await call({ id: 21, offset: 2 * MiB })).equal('INVALID_ARGUMENT')
    })
  })

  describe('metrics', () => {
    it('report disk usage, bytes read and corruption found', async () => {
      const { address, node, engines } = await world.readyNode()
      const page = (): string => (world.env.metrics as TextMetrics).render()
      const client = new ChunkClient(world.env, address)
      client.put(1, { id: 11 }, chunkBytes(3 * MiB + 17))
      client.put(2, { id: 12 }, chunkBytes(5))
      await until(() => client.answered(1) && client.answered(2), 'both are stored')
      client.stream.send({ request: 3, get: { id: 11 } })
      client.stream.send({ request: 4, get: { id: 12 } })
      await until(() => client.complete(3) && client.complete(4), 'both come back')
      expect(page()).include(`holdfast_disk_read_bytes_total ${3 * MiB + 17 + 5}\n`)
      const samples = node.samples()
      const ofDisks = samples.filter(({ name }) => !name.startsWith('holdfast_chunk'))
      expect(new Set(ofDisks.map(({ labels }) => labels?.['path']))).deep.equal(new Set([engines[0]?.path]))
      expect(page()).include('holdfast_chunk_seconds_count{operation="put"} 2\n')
      expect(page()).include('holdfast_chunk_seconds_count{operation="get"} 2\n')
      const value = (name: string): number => samples.find((sample) => sample.name === name)?.value ?? -1
      expect(value('holdfast_disk_chunks')).equal(2)
      expect(value('holdfast_disk_capacity_bytes')).greaterThan(0)
      expect(value('holdfast_disk_used_bytes')).within(1, value('holdfast_disk_capacity_bytes'))
    })
  })

  describe('orders', () => {
    async function store(address: string, ids: readonly number[], bytes: Uint8Array): Promise<void> {
      const client = new ChunkClient(world.env, address)
      for (const id of ids) client.put(id, { id }, bytes)
      await until(() => ids.every((id) => client.done.has(id)), 'all are stored')
      client.stream.end()
    }

    it('reports, checks, verifies and deletes', async () => {
      const { address } = await world.readyNode()
      await store(address, [1, 2, 3, 10], chunkBytes(100))
      const meta = world.meta
      meta.stream?.send({ order: 5, term: 1, deadlineMs: 1000, reportRange: { disk: 1, from: 2, to: 100 } })
      await until(() => meta.received.some((message) => message.report), 'the report comes')
      const report = meta.received.find((message) => message.report)?.report
      expect(report?.ids).deep.equal([2, 3, 10])
      expect(report?.until).equal(100)
      expect((await meta.order({ check: { disk: 1, ids: [1, 4, 10] } })).ids).deep.equal([4])
      expect((await meta.order({ verify: { disk: 1, ids: [1, 4, 10] } })).ids).deep.equal([4])
      // The chunk exists, but with different content.
      const [any, other] = [new Uint8Array(0), new Uint8Array(8).fill(1)]
      expect((await meta.order({ check: { disk: 1, ids: [1, 10], roots: [other, any] } })).ids).deep.equal([1])
      expect((await meta.order({ verify: { disk: 1, ids: [1, 10], roots: [any, other] } })).ids).deep.equal([10])
      expect((await meta.order({ verify: { disk: 1, ids: [1, 10], roots: [any] } })).code).equal('INVALID_ARGUMENT')
      const stale = await meta.order({ delete: { disk: 1, generation: 9, ids: [1] } })
      expect(stale.code).equal('FENCED')
      const deleted = await meta.order({ delete: { disk: 1, generation: 1, ids: [1, 2] } })
      expect([deleted.code, deleted.generation]).deep.equal(['', 1])
      expect((await meta.order({ check: { disk: 1, ids: [1, 2, 3] } })).ids).deep.equal([1, 2])
    })

    it('copies a chunk from another node, trying the next source when one fails', async () => {
      const { address: from } = await world.readyNode()
      const bytes = chunkBytes(2 * MiB + 5)
      await store(from, [77], bytes)
      const second = await World.start()
      await second.readyNode('s2')
      const { root } = world.sums(bytes)
      const sources = [
        { disk: 3, node: 'gone', addresses: ['127.0.0.1:1'] },
        { disk: 1, node: 's1', addresses: [from] },
      ]
      const copied = await second.meta.order({ copy: { disk: 1, chunk: 77, length: bytes.length, root, sources } })
      expect([copied.code, copied.bytes]).deep.equal(['', bytes.length])
      expect((await second.meta.order({ verify: { disk: 1, ids: [77] } })).ids).deep.equal([])
      const again = await second.meta.order({ copy: { disk: 1, chunk: 77, length: bytes.length, root, sources } })
      expect(again.code).equal('')
      await second.stop()
    })

    it('copies many chunks of a source over one stream, and over another one when that breaks', async () => {
      const { address: from } = await world.readyNode()
      const ids = Array.from({ length: 20 }, (_, i) => 100 + i)
      const bytes = chunkBytes(5000)
      await store(from, ids, bytes)
      const second = await World.start()
      const opened = openedOf(second.env.net, from)
      await second.readyNode('s2')
      const { root } = world.sums(bytes)
      const sources = [{ disk: 1, node: 's1', addresses: [from] }]
      const copy = async (chunk: number): Promise<string> =>
        (await second.meta.order({ copy: { disk: 1, chunk, length: bytes.length, root, sources } })).code
      for (const id of ids.slice(0, 10)) expect(await copy(id)).equal('')
      // A failure reply does not break the stream, so the next copy reuses it.
      expect(await copy(99)).equal('NOT_FOUND')
      expect(await copy(110)).equal('')
      expect(opened).length(1)
      opened[0]?.destroy()
      expect(await Promise.all(ids.slice(11).map(copy))).deep.equal(ids.slice(11).map(() => ''))
      expect(opened.length, 'one for each that runs at the same time').within(2, 10)
      expect((await second.meta.order({ verify: { disk: 1, ids } })).ids).deep.equal([])
      await second.stop()
    })

    it('verifies an existing replica before reporting it as copied, and fetches it again if it is corrupt', async () => {
      const { address, engines } = await world.readyNode()
      const bytes = chunkBytes(1000)
      await store(address, [79], bytes)
      const sources = [{ disk: 3, node: 'gone', addresses: ['127.0.0.1:1'] }]
      const copy = { disk: 1, chunk: 79, length: bytes.length, root: world.sums(bytes).root, sources }
      expect((await world.meta.order({ copy })).code).equal('')
      const [engine] = engines
      if (engine !== undefined) engine.verify = async () => 'corrupt'
      expect((await world.meta.order({ copy })).code).equal('UNAVAILABLE')
    })

    it('rejects a copy of a chunk that is still being deleted, for an earlier leader or an abandoned order', async () => {
      const { engines } = await world.readyNode()
      const [engine] = engines
      if (engine === undefined) throw new Error('no disk')
      let deleted: (() => void) | undefined
      engine.delete = () => new Promise((resolve) => (deleted = () => resolve([])))
      const { meta } = world
      meta.stream?.send({ order: 5, term: 1, deadlineMs: 10_000, delete: { disk: 1, generation: 1, ids: [80, 81] } })
      await until(() => deleted !== undefined, 'the disk is at it')
      const before = meta.received.length
      meta.stream?.destroy(new StoreError('NOT_LEADER', 'another one leads'))
      await until(() => meta.received.slice(before).some(({ register }) => register), 'the node has registered again')
      const beats = meta.heartbeats().length
      await until(() => meta.heartbeats().length > beats, 'the new stream has a heartbeat')
      const copy = { disk: 1, chunk: 81, length: 1000, root: new Uint8Array(8), sources: [] }
      expect((await meta.order({ copy })).code).equal('OVERLOADED')
      deleted?.()
      expect((await meta.order({ copy })).code).equal('UNAVAILABLE')
    })

    it('reports the source that it used and the sources that lack the chunk, since meta counts them as replicas', async () => {
      const { address: from } = await world.readyNode()
      const bytes = chunkBytes(1000)
      await store(from, [78], bytes)
      const [second, third] = [await World.start(), await World.start()]
      const [, without] = [await second.readyNode('s2'), await third.readyNode('s3')]
      const sources = [
        { disk: 7, node: 's3', addresses: [without.address] },
        { disk: 1, node: 's1', addresses: [from] },
      ]
      const copy = { disk: 1, chunk: 78, length: bytes.length, root: world.sums(bytes).root, sources }
      const done = await second.meta.order({ copy })
      expect([done.code, done.ids, done.source]).deep.equal(['', [7], 1])
      expect((await second.meta.order({ copy })).source, 'it is there already').equal(0)
      await Promise.all([second.stop(), third.stop()])
    })

    it('rejects a copy with a different root', async () => {
      const { address: from } = await world.readyNode()
      const bytes = chunkBytes(1000)
      await store(from, [78], bytes)
      const second = await World.start()
      await second.readyNode('s2')
      const sources = [{ disk: 1, node: 's1', addresses: [from] }]
      const order = { disk: 1, chunk: 78, length: bytes.length, root: new Uint8Array(8), sources }
      expect((await second.meta.order({ copy: order })).code).equal('CORRUPT')
      expect((await second.meta.order({ check: { disk: 1, ids: [78] } })).ids).deep.equal([78])
      await second.stop()
    })

    it('answers NOT_FOUND for a disk it does not have', async () => {
      await world.readyNode()
      expect((await world.meta.order({ check: { disk: 5, ids: [1] } })).code).equal('NOT_FOUND')
    })
  })
})
