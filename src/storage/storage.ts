/**
 * The storage node. Serves chunks to clients and other nodes, and stays attached to the meta leader. It makes no
 * metadata decisions. Load above its limits (streams, disk reads, rpc/limits.ts) is refused with OVERLOADED.
 */

import { onAbort } from '../base/async/on-abort.ts'
import { concatBytes } from '../base/bytes.ts'
import { asStoreError, StoreError } from '../model/errors.ts'
import type { NodeId, ZoneId } from '../model/ids.ts'
import { limits } from '../model/limits.ts'
import { diskStates } from '../model/states.ts'
import { plainKernel } from '../core/erasure/field.ts'
import type { Env } from '../ports/env.ts'
import type { Sample } from '../ports/metrics.ts'
import type { CallContext, NetServer } from '../ports/net.ts'
import { chunkId, safeCounter } from '../wire/checks.ts'
import type { holdfast } from '../wire/messages.ts'
import { storageMethods } from '../wire/methods.ts'
import { beginSpan, failSpan, type Traced } from '../telemetry/request-span.ts'
import { type ChunkGuard, createGuard } from './access/chunk-guard.ts'
import { PulledPuts } from './copy/pulled-puts.ts'
import { Attach } from './heartbeat/attach.ts'
import { ClientLoad } from './rpc/client-load.ts'
import { serveIdentity } from './rpc/identity.ts'
import { Admission, isShortRead, noMoreStreams, overloaded } from './rpc/limits.ts'
import { serveChunkStream } from './rpc/chunk-stream.ts'
import { type DiskFault, Disks, type Host, noDiskReason, type OpenedDisks } from './disks.ts'
import { HealthCheck, type HealthCheckOptions } from './heartbeat/health-check.ts'
import { scrubSamples } from './heartbeat/scrub-report.ts'
import { finishPut, planPut, type PutDoneOut, type PutPlan, tryBeginPut, waitForArena } from './rpc/put.ts'
import type { ChunkReader, ChunkWriter, DiskEngine } from './types.ts'

/** Concurrent chunk streams: one per possible connection. */
const streamsMax = 4096
/** Streams reserved for repair, so that clients cannot starve it. */
const pullStreamsMax = 256

export interface StorageNodeConfig {
  readonly id: NodeId
  readonly zone: ZoneId
  /** Addresses that clients and peers shall use. */
  readonly advertise: readonly string[]
  readonly meta: readonly string[]
  readonly heartbeatMs: number
  readonly metaSilenceMs: number
  /** Directories that could not be opened, for meta to know. */
  readonly faults?: readonly DiskFault[]
  /** Directories still being opened. The result replaces a fault of the same path. The promises never reject. */
  readonly late?: readonly Promise<OpenedDisks>[]
  /** Those of `late` that are being opened, as opposed to awaited. */
  readonly slow?: readonly Promise<unknown>[]
  /** The node's cluster, for the time in which it has no disk that names it. */
  readonly clusterId?: string | undefined
  /** The declared machine, which overrides what `host` shows. */
  readonly machine?: string | undefined
  readonly host?: Host
  /** Treat an empty directory as a new disk, even while one of the node's disks is missing. */
  readonly acceptsEmpty?: boolean
  /** The operator's health command. */
  readonly check?: HealthCheckOptions | undefined
  /** True if no index can stall another. Otherwise the node exits when that seems to have happened. */
  readonly areIndexesIsolated?: () => boolean
  /** Processor time of this process so far, in microseconds. */
  readonly cpuUs?: () => number
}

export interface StorageNode {
  /** Registers the Storage service. */
  bind(server: NetServer): void
  /** Attaches to meta. `addresses` replaces the advertised ones when the port was not known before. */
  start(addresses?: readonly string[]): void
  /** Notifies meta, refuses new puts and closes the disks cleanly. */
  stop(): Promise<void>
  /** True while the node takes reads and writes. */
  ready(): boolean
  /** Why the node is not ready; undefined if it is. */
  notReady(): string | undefined
  /** The state of its disks as gauges, from memory. */
  samples(): readonly Sample[]
}

async function readWhole(reader: ChunkReader): Promise<holdfast.v1.GetChunkReply.$Properties> {
  const { length, root, blockSums, offset, bytes } = reader
  if (bytes > limits.unaryChunkBytesMax) {
    throw new StoreError(
      'INVALID_ARGUMENT',
      `read chunk: ${bytes} bytes in one message; ask for at most 1 MiB or use Chunks`,
    )
  }
  const pieces: Uint8Array[] = []
  for (;;) {
    const piece = await reader.next()
    if (piece === undefined) break
    pieces.push(piece)
  }
  return { begin: { length, root, blockSums, offset, bytes }, data: concatBytes(pieces) }
}

/** Awaits `work` until `signal` aborts, so that a cancelled request frees its slot even if the disk hangs. */
function untilAborted<T>(signal: AbortSignal, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const cancel = (): void => reject(new StoreError('CANCELLED', 'the caller went away, or its deadline passed'))
    if (signal.aborted) cancel()
    onAbort(signal, cancel)
    work.then(resolve, reject)
  })
}

class StorageNodeService implements StorageNode {
  readonly #env: Env
  readonly #config: StorageNodeConfig
  readonly #disks: Disks
  readonly #faults: DiskFault[]
  readonly #onFatal: (error: StoreError) => void
  readonly #admission = new Admission()
  readonly #check: HealthCheck | undefined
  readonly #guard: ChunkGuard | undefined
  #attach: Attach | undefined
  #inflightBytes = 0
  readonly #clients: ClientLoad
  readonly #pulledPuts: PulledPuts
  #streams = 0
  #stopped = false

  constructor(
    env: Env,
    engines: readonly DiskEngine[],
    config: StorageNodeConfig,
    onFatal: (error: StoreError) => void,
  ) {
    this.#env = env
    this.#config = config
    this.#onFatal = onFatal
    this.#clients = new ClientLoad(env, config.cpuUs ?? (() => 0))
    this.#guard = createGuard(env.security, env.clock)
    const changed = (): void => this.#changed()
    this.#disks = new Disks(engines, env.clock, env.log, config.metaSilenceMs, changed)
    this.#pulledPuts = new PulledPuts(env, this.#disks, this.#clients)
    this.#faults = [...(config.faults ?? [])]
    const ended = (): void => void this.#disks.slowOpening--
    for (const one of config.slow ?? []) {
      this.#disks.slowOpening++
      one.then(ended, ended)
    }
    for (const one of config.late ?? []) {
      this.#disks.opening++
      one.then((opened) => this.#join(opened)).catch((error: unknown) => onFatal(asStoreError(error, 'add a disk')))
    }
    if (config.check !== undefined) this.#check = new HealthCheck(env.clock, env.log, config.check, changed, env.tasks)
  }

  /** Something in the report to meta changed. */
  #changed(): void {
    if (this.#attach === undefined) return
    const why = this.#config.areIndexesIsolated?.() === true ? undefined : this.#disks.blockedError
    if (why === undefined) {
      this.#attach.changed()
      return
    }
    // Do not report the latest failure to meta: that disk is only blocked, not broken.
    this.#attach.stop()
    this.#onFatal(why)
  }

  /** Adds the result of a directory that was slow to open. */
  #join({ engines, faults }: OpenedDisks): void {
    this.#disks.opening--
    if (this.#stopped) {
      for (const engine of engines) engine.close().catch(() => undefined)
      return
    }
    const others = this.#faults.filter((fault) => ![...engines, ...faults].some(({ path }) => path === fault.path))
    this.#faults.splice(0, this.#faults.length, ...others, ...faults)
    for (const engine of engines) {
      const slot = this.#disks.add(engine)
      this.#attach?.added(slot)
    }
  }

  bind(server: NetServer): void {
    server.stream(storageMethods.chunks, (stream, caller) => {
      if (this.#streams >= streamsMax || this.#stopped) {
        stream.destroy(noMoreStreams(this.#stopped ? 'SHUTTING_DOWN' : 'OVERLOADED'))
        return
      }
      const onlyPulls = this.#streams >= streamsMax - pullStreamsMax
      this.#streams += 1
      serveChunkStream(stream, {
        disks: this.#disks,
        clock: this.#env.clock,
        kernel: this.#env.erasureKernel ?? plainKernel,
        admission: this.#admission,
        onlyPulls,
        inflight: (deltaBytes) => {
          this.#inflightBytes += deltaBytes
        },
        clients: this.#clients,
        pulledPuts: this.#pulledPuts,
        tracer: this.#env.tracer,
        access: this.#guard && { guard: this.#guard, caller },
        onOver: () => {
          this.#streams -= 1
        },
      })
    })
    const { putChunk, getChunk } = storageMethods
    serveIdentity(server, () => ({
      node: this.#config.id,
      clusterId: this.#attach?.clusterId ?? this.#config.clusterId ?? '',
    }))
    server.unary(putChunk, (request, context) =>
      this.#counted(putChunk, request.begin, () => this.#putChunk(request, context)),
    )
    server.unary(getChunk, (request, context) =>
      this.#counted(getChunk, request, () => {
        this.#guard?.checkGet(request, context)
        return untilAborted(context.signal, this.#getChunk(request, context.signal))
      }),
    )
  }

  /** Runs a call within the node's operation limit, and traces it. */
  async #counted<T>(
    method: { readonly path: string },
    traced: Traced | null | undefined,
    work: () => Promise<T>,
  ): Promise<T> {
    this.#admission.begin()
    const span = traced ? beginSpan(this.#env.tracer, method, traced) : undefined
    try {
      return await work()
    } catch (error) {
      failSpan(span, error)
      throw error
    } finally {
      span?.end()
      this.#admission.operations.giveBack(1)
    }
  }

  async #putChunk(request: holdfast.v1.PutChunkRequest, context: CallContext): Promise<PutDoneOut> {
    if (!request.begin) throw new StoreError('INVALID_ARGUMENT', 'store a chunk: the field begin is missing')
    this.#guard?.checkPut(request.begin, context)
    if (request.data.length !== request.begin.length || request.data.length > limits.unaryChunkBytesMax) {
      throw new StoreError(
        'INVALID_ARGUMENT',
        'store a chunk: data must be begin.length bytes, at most 1 MiB; use Chunks for more',
      )
    }
    const plan = planPut(this.#disks, request.begin)
    this.#inflightBytes += plan.request.length
    try {
      const writer = await this.#writerFor(plan, context.signal)
      try {
        writer.write(request.data)
      } catch (error) {
        writer.abort()
        throw error
      }
      return await untilAborted(context.signal, finishPut(this.#disks, plan, writer))
    } finally {
      this.#inflightBytes -= plan.request.length
    }
  }

  /** The data has already arrived, so it counts as waiting bytes until the arena has space. */
  async #writerFor(plan: PutPlan, signal: AbortSignal): Promise<ChunkWriter> {
    const ready = tryBeginPut(this.#disks, plan)
    if (ready !== undefined) return ready
    const { waitingBytes } = this.#admission
    if (!waitingBytes.take(plan.request.length)) throw overloaded('store a chunk: too many bytes wait on this node')
    try {
      return await waitForArena(this.#disks, plan, this.#env.clock, signal)
    } finally {
      waitingBytes.giveBack(plan.request.length)
    }
  }

  async #getChunk(request: holdfast.v1.Get, signal: AbortSignal): Promise<holdfast.v1.GetChunkReply.$Properties> {
    const length = safeCounter(request.length, 'length', limits.chunkBytesMax)
    const offset = safeCounter(request.offset, 'offset', limits.chunkBytesMax)
    const id = chunkId(request.id)
    const disk = safeCounter(request.disk, 'disk')
    const { reader, slot } = await this.#disks.openRead(disk, id, offset, length, request.damaged)
    const { sending } = this.#admission
    try {
      // Take the disk slot first, so that a request waiting for a hung disk holds no send budget.
      const isShort = isShortRead(reader.bytes)
      const release = await (isShort ? slot.shortReads : slot.reads).acquire(1, signal)
      const room = Math.min(limits.unaryChunkBytesMax, reader.bytes)
      try {
        await sending.take(room, isShort)
        return await readWhole(reader).finally(() => sending.giveBack(room))
      } finally {
        release()
      }
    } finally {
      reader.close()
    }
  }

  start(addresses: readonly string[] = this.#config.advertise): void {
    const { id, zone, meta, heartbeatMs, metaSilenceMs, acceptsEmpty = false } = this.#config
    this.#attach = new Attach(this.#env, this.#disks, {
      id,
      zone,
      addresses,
      meta,
      heartbeatMs,
      metaSilenceMs,
      faults: this.#faults,
      machine: this.#config.machine,
      host: this.#config.host,
      acceptsEmpty,
      inflightBytes: () => this.#inflightBytes,
      clients: this.#clients,
      check: () => this.#check?.message,
      verifier: this.#guard?.verifier,
      onFatal: this.#onFatal,
    })
    this.#attach.start()
    this.#check?.start()
  }

  async stop(): Promise<void> {
    if (this.#stopped) return
    this.#stopped = true
    this.#check?.stop()
    this.#disks.stop()
    this.#pulledPuts.close()
    this.#attach?.stop()
    const engines = this.#disks.slots.map(({ engine }) => engine)
    const closed = await Promise.allSettled(engines.map((engine) => engine.close()))
    for (const [i, result] of closed.entries()) {
      if (result.status === 'fulfilled') continue
      this.#env.log.error('disk did not close in order', {
        path: engines[i]?.path,
        reason: String(result.reason),
      })
    }
  }

  ready(): boolean {
    return this.notReady() === undefined
  }

  notReady(): string | undefined {
    if (this.#stopped) return 'stopping'
    if (this.#attach === undefined) return 'starting'
    if (this.#disks.allFailed && this.#disks.slowOpening > 0) return 'starting: its disks are being opened'
    if (this.#disks.allFailed && (this.#attach.attached || this.#disks.slots.length > 0)) return noDiskReason
    if (this.#attach.attached) return undefined
    return this.#attach.isRejected ? 'no trusted connection to meta: see the log' : 'no contact with meta'
  }

  samples(): readonly Sample[] {
    const disks = this.#disks.slots.flatMap(({ engine, number }): Sample[] => {
      const { state, capacityBytes, usedBytes, freeForNewBytes, chunks } = engine.status()
      const labels = { path: engine.path }
      return [
        { name: 'holdfast_disk_info', value: 1, labels: { ...labels, disk: String(number ?? '') } },
        { name: 'holdfast_disk_capacity_bytes', value: capacityBytes, labels },
        { name: 'holdfast_disk_used_bytes', value: usedBytes, labels },
        { name: 'holdfast_disk_available_bytes', value: freeForNewBytes, labels },
        { name: 'holdfast_disk_chunks', value: chunks, labels },
        ...scrubSamples(engine),
        ...diskStates.map((one) => ({
          name: 'holdfast_disk_state' as const,
          value: one === state ? 1 : 0,
          labels: { ...labels, state: one },
        })),
      ]
    })
    return [{ name: 'holdfast_chunk_inflight_bytes', value: this.#inflightBytes }, ...disks]
  }
}

/**
 * Creates a storage node over open disks. `onFatal` must end the process. It is called if the node can never attach
 * (WRONG_CLUSTER, INCOMPATIBLE_VERSION) or if one disk blocks the others (DISK_FAILED).
 */
export function createStorageNode(
  env: Env,
  engines: readonly DiskEngine[],
  config: StorageNodeConfig,
  onFatal: (error: StoreError) => void,
): StorageNode {
  return new StorageNodeService(env, engines, config, onFatal)
}
