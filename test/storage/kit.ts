/**
 * A storage node over real disks and real gRPC, beside a fake meta leader that a test drives by hand.
 */

import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createNodeClock } from '../../src/drivers/system/clock.ts'
import { createNodeEntropy } from '../../src/drivers/system/entropy.ts'
import { openExtentFiles } from '../../src/drivers/fs/extents.ts'
import { createFiles } from '../../src/drivers/fs/files.ts'
import { createGrpcClient } from '../../src/drivers/grpc/client.ts'
import { createGrpcServer, type GrpcServer } from '../../src/drivers/grpc/server.ts'
import { createXxHasher } from '../../src/drivers/system/hasher.ts'
import { createLevelFactory } from '../../src/drivers/leveldb/kv.ts'
import { createTextMetrics } from '../../src/drivers/telemetry/metrics-text.ts'
import { StoreError } from '../../src/model/errors.ts'
import { blockCount, limits } from '../../src/model/limits.ts'
import type { Env } from '../../src/ports/env.ts'
import type { ExtentFiles } from '../../src/ports/extents.ts'
import type { Files } from '../../src/ports/files.ts'
import type { Duplex } from '../../src/ports/net.ts'
import { openDisk } from '../../src/storage/engine/open.ts'
import { createStorageNode, type StorageNode, type StorageNodeConfig } from '../../src/storage/storage.ts'
import type { DiskOptions } from '../../src/storage/engine/types.ts'
import type { DiskEngine } from '../../src/storage/types.ts'
import type { holdfast } from '../../src/wire/messages.ts'
import { nodeMethods, storageMethods } from '../../src/wire/methods.ts'
import { until } from '../drivers/grpc/kit.ts'
import { silentLog } from '../support/fakes/sinks.ts'

export const clusterId = 'c'.repeat(32)

export type OrderOut = holdfast.v1.MetaOrder.$Properties
export type NodeMessage = holdfast.v1.NodeMessage

/** A meta leader that registers every node and answers heartbeats while `beats` is true. */
export class FakeMeta {
  readonly received: NodeMessage[] = []
  readonly server: GrpcServer
  address = ''
  beats = true
  term = 1
  generation = 1
  clusterId = clusterId
  stream: Duplex<OrderOut, NodeMessage> | undefined
  /** The error with which to reject streams. */
  refusal: StoreError | undefined
  attaches = 0
  /** Pending registrations. If undefined, each is answered at once. */
  registrations: (() => void)[] | undefined
  /** Streams that are open. */
  open = 0
  /** The meta node addresses that the leader advertises. */
  members: string[] = []
  /** The first unallocated chunk id, or 0 to report none. */
  idsEnd = 0

  constructor() {
    this.server = createGrpcServer({ log: silentLog, metrics: createTextMetrics() })
    this.server.stream(nodeMethods.attach, (stream) => {
      this.attaches += 1
      if (this.refusal !== undefined) {
        stream.destroy(this.refusal)
        return
      }
      this.stream = stream
      this.open += 1
      stream.onClose(() => {
        this.open -= 1
      })
      stream.onMessage((message) => this.#receive(stream, message))
      stream.onEnd(() => stream.end())
    })
  }

  #receive(stream: Duplex<OrderOut, NodeMessage>, message: NodeMessage): void {
    this.received.push(message)
    if (message.register) {
      const disks = message.register.disks.map(({ id }, i) => ({ id, number: i + 1, generation: this.generation }))
      const registered = { clusterId: this.clusterId, disks, clusterVersion: 1, idsEnd: this.idsEnd }
      const register = (): void => void stream.send({ term: this.term, registered })
      if (this.registrations === undefined) register()
      else this.registrations.push(register)
    }
    if (message.heartbeat && this.beats) {
      const beat = { sequence: message.heartbeat.sequence, meta: this.members, idsEnd: this.idsEnd }
      stream.send({ term: this.term, beat })
    }
  }

  async start(): Promise<void> {
    this.address = `127.0.0.1:${await this.server.listen('127.0.0.1:0')}`
  }

  /** Sends one order and returns its result. */
  async order(body: OrderOut): Promise<holdfast.v1.OrderResult> {
    const order = 1000 + this.received.length + Math.floor(Math.random() * 1e9)
    this.stream?.send({ order, term: this.term, deadlineMs: 10_000, ...body })
    let result: holdfast.v1.OrderResult | undefined
    await until(() => {
      result = this.received.find((message) => message.result?.order === order)?.result ?? undefined
      return result !== undefined
    }, `order ${order} is answered`)
    return result as holdfast.v1.OrderResult
  }

  heartbeats(): holdfast.v1.Heartbeat[] {
    return this.received.flatMap((message) => message.heartbeat ?? [])
  }

  /** The last reported disk states, such as `ok,failed`. */
  diskStates(): string {
    const disks = this.heartbeats().at(-1)?.disks ?? []
    return disks.map(({ state }) => state).join()
  }
}

export interface NodeOptions {
  readonly disks?: number
  readonly metaSilenceMs?: number
  readonly arenaBytes?: number
  readonly meta?: readonly string[]
  readonly late?: StorageNodeConfig['late']
  /** Disks to use instead of new ones. */
  readonly engines?: readonly DiskEngine[]
}

interface StartedNode {
  readonly node: StorageNode
  readonly address: string
  readonly engines: readonly DiskEngine[]
}

/** Everything a test started; `stop` ends and removes it all. */
export class World {
  readonly meta = new FakeMeta()
  readonly fatals: StoreError[] = []
  readonly #undo: (() => Promise<unknown>)[] = []
  /** The environment of nodes started from now on. */
  env: Env
  /** Wraps the extent files of disks opened from now on. */
  wrapExtents: (files: ExtentFiles) => ExtentFiles = (files) => files
  /** Options of a disk opened from now on. */
  diskOptions: Partial<DiskOptions> = {}
  /** Wraps the small files of disks opened from now on. */
  wrapFiles: (files: Files) => Files = (files) => files

  constructor(env: Env) {
    this.env = env
  }

  static async start(): Promise<World> {
    const net = createGrpcClient({ log: silentLog, openMs: 2000 })
    const world = new World({
      clock: createNodeClock(),
      entropy: createNodeEntropy(),
      hasher: await createXxHasher(),
      net,
      log: silentLog,
      metrics: createTextMetrics(),
    })
    await world.meta.start()
    world.#undo.push(
      () => net.close(),
      () => world.meta.server.close(50),
    )
    return world
  }

  /** With the engine's default arena, each disk would start a full garbage collection. */
  async disk(arenaBytes: number = 24 * 2 ** 20): Promise<DiskEngine> {
    const path = await mkdtemp(join(tmpdir(), 'holdfast-storage-'))
    // Last, because a node that started earlier may be given this disk.
    this.#undo.push(() => rm(path, { recursive: true, force: true }))
    const extents = this.wrapExtents(await openExtentFiles(path))
    return openDisk(
      { ...this.env, files: this.wrapFiles(createFiles(path)), extents, kv: createLevelFactory(path) },
      {
        path,
        extentBytes: 64 * 1024 * 1024,
        reserveBytes: 0,
        arenaBytes,
        ...this.diskOptions,
      },
    )
  }

  /** A node that meta has registered. */
  async readyNode(id = 's1', options: NodeOptions = {}): Promise<StartedNode> {
    const started = await this.node(id, options)
    await until(() => started.node.ready(), `${id} is ready`)
    return started
  }

  async node(id: string, options: NodeOptions = {}): Promise<StartedNode> {
    const engines = [...(options.engines ?? [])]
    for (let i = engines.length; i < (options.disks ?? 1); i++) engines.push(await this.disk(options.arenaBytes))
    const config = {
      id,
      zone: 'z1',
      advertise: [],
      meta: options.meta ?? [this.meta.address],
      heartbeatMs: 20,
      metaSilenceMs: options.metaSilenceMs ?? 5000,
      late: options.late ?? [],
    }
    const node = createStorageNode(this.env, engines, config, (error) => this.fatals.push(error))
    const server = createGrpcServer({ log: silentLog, metrics: createTextMetrics() })
    node.bind(server)
    const address = `127.0.0.1:${await server.listen('127.0.0.1:0')}`
    this.#undo.unshift(
      () => node.stop(),
      () => server.close(50),
    )
    node.start([address])
    return { node, address, engines }
  }

  async stop(): Promise<void> {
    for (const undo of this.#undo) await undo()
  }

  /** Block checksums and root of `bytes`, as a client computes them. */
  sums(bytes: Uint8Array): { blockSums: Uint8Array; root: Uint8Array } {
    const { hasher } = this.env
    const blocks = blockCount(bytes.length)
    const input = new Uint8Array(8 + blocks * 8)
    new DataView(input.buffer).setBigUint64(0, BigInt(bytes.length), true)
    for (let i = 0; i < blocks; i++) {
      const block = bytes.subarray(i * limits.blockBytes, (i + 1) * limits.blockBytes)
      hasher.sumInto(block, input, 8 + i * 8)
    }
    const root = new Uint8Array(8)
    hasher.sumInto(input, root, 0)
    return { blockSums: input.subarray(8), root }
  }
}

/** Random bytes for a chunk. */
export function chunkBytes(length: number): Uint8Array {
  return new Uint8Array(randomBytes(length))
}

type Reply = holdfast.v1.ChunkReply
type RequestOut = holdfast.v1.ChunkRequest.$Properties

/** A client's end of a Chunks stream. It collects the replies to each request. */
export class ChunkClient {
  readonly stream: Duplex<RequestOut, Reply>
  readonly done = new Map<number, holdfast.v1.PutDone>()
  readonly failures = new Map<number, holdfast.v1.Failure>()
  readonly begins = new Map<number, holdfast.v1.GetBegin>()
  readonly pieces = new Map<number, Uint8Array[]>()
  readonly #receivedBytes = new Map<number, number>()
  closed: StoreError | undefined | 'open' = 'open'

  constructor(env: Env, address: string) {
    this.stream = env.net.open(address, storageMethods.chunks)
    this.stream.onMessage((reply) => {
      const { request } = reply
      if (reply.putDone) this.done.set(request, reply.putDone)
      if (reply.failure) this.failures.set(request, reply.failure)
      if (reply.getBegin) this.begins.set(request, reply.getBegin)
      if (reply.getData) this.#take(request, reply.getData.data)
    })
    this.stream.onClose((error) => {
      this.closed = error
    })
  }

  #take(request: number, bytes: Uint8Array): void {
    const pieces = this.pieces.get(request) ?? []
    pieces.push(bytes)
    this.pieces.set(request, pieces)
    this.#receivedBytes.set(request, (this.#receivedBytes.get(request) ?? 0) + bytes.length)
  }

  /** Sends a whole put. */
  put(request: number, begin: holdfast.v1.PutBegin.$Properties, bytes: Uint8Array): void {
    this.stream.send({ request, putBegin: { length: bytes.length, ...begin } })
    this.bytes(request, bytes)
  }

  bytes(request: number, bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length; at += limits.frameBytes) {
      this.stream.send({ request, putData: { data: bytes.subarray(at, at + limits.frameBytes) } })
    }
  }

  answered(request: number): boolean {
    return this.done.has(request) || this.failures.has(request)
  }

  received(request: number): Buffer {
    return Buffer.concat(this.pieces.get(request) ?? [])
  }

  complete(request: number): boolean {
    return (
      this.failures.has(request) || (this.#receivedBytes.get(request) ?? 0) === (this.begins.get(request)?.bytes ?? -1)
    )
  }
}
