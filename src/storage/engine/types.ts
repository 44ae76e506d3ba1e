/**
 * The engine's dependencies and options, and the gate that tracks whether the disk is in service.
 *
 * A failed disk stays failed: a failed fsync is never retried. A read-only disk serves reads and refuses writes. The
 * health rules are in src/core/health/disk.ts; see also docs/design/disk.md.
 */

import type { ChurnSet } from '../../base/churn-map.ts'
import type { Histogram } from '../../base/histogram.ts'
import {
  type DiskFigures,
  DiskHealth,
  type DiskHealthTimes,
  diskHealthTimes,
  type IoKind,
  ioErrorClass,
} from '../../core/health/disk.ts'
import type { DiskState } from '../../model/states.ts'
import type { ScrubTargets } from '../../core/chunk/scrub.ts'
import { DiskWork } from '../../core/health/disk-work.ts'
import { failedDiskAdvice } from '../../model/disks/advice.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { ExtentFiles } from '../../ports/extents.ts'
import type { Files } from '../../ports/files.ts'
import type { Hasher } from '../../ports/compute/hasher.ts'
import type { KvFactory } from '../../ports/kv.ts'
import type { Log } from '../../ports/log.ts'
import type { Metrics } from '../../ports/metrics.ts'
import type { WithTasks } from '../../ports/tasks.ts'
import type { ReplayResult } from './recovery/replay.ts'

/** The ports of one disk, scoped to its directory. */
export interface DiskDeps extends WithTasks {
  readonly files: Files
  readonly extents: ExtentFiles
  readonly kv: KvFactory
  readonly hasher: Hasher
  readonly clock: Clock
  readonly entropy: Entropy
  readonly log: Log
  readonly metrics: Metrics
  /** The free bytes that metadata backups and their journal need on this disk. Asked with every probe. */
  readonly backupRoom?: () => Promise<number>
  /** I/Os that have not returned, including abandoned ones. The process cannot exit cleanly until they do. */
  readonly underWay?: Pick<ChurnSet<object>, 'add' | 'delete'>
}

export interface CompactionOptions {
  /** An extent is compacted below this live ratio. The threshold rises when space is low. */
  readonly liveRatio: number
  readonly bytesPerSecond: number
  /** After this long without clients, the disk is compacted until waste is under a tenth of live bytes. */
  readonly idleMs: number
  /** Smallest deleted payload that is released by hole punching; 256 KiB by default. */
  readonly punchBytes?: number
  /** A disk with less free space gets no new chunks; the maximum chunk size by default. */
  readonly roomBytes?: number
}

export interface DiskOptions {
  /** The directory, for messages. */
  readonly path: string
  /** The opening node. Another node's disk is refused. Inspection tools omit it. */
  readonly nodeId?: string
  /** Size of a new extent file; smaller ones are made when the disk is nearly full. */
  readonly extentBytes: number
  /** If set, extents start at about this size and grow to `extentBytes` with use. */
  readonly extentStepBytes?: number
  readonly hasLowPreallocation?: boolean | undefined
  /** New chunks are refused when less than this would be left on the filesystem. */
  readonly reserveBytes: number
  /** Space above the reserve that only writes which free space may use; none by default. */
  readonly headroomBytes?: number
  /** How long a put waits for compaction; 1 s by default. */
  readonly spaceWaitMs?: number
  /** For tools: rebuild the index from the log, whatever its state. */
  readonly rebuildIndex?: boolean
  /** For tools: receives the result of replay. */
  readonly onReplayed?: (found: Pick<ReplayResult, 'groups' | 'damage' | 'suspects'>) => void
  /** Memory for incoming chunks; 64 MiB by default. */
  readonly arenaBytes?: number
  readonly compaction?: CompactionOptions
  /** If omitted or not `on`, passes run only on request. */
  readonly scrub?: ScrubTargets & { readonly on: boolean }
  /** Quiet time after which the closing watermark is written; 1 s by default. */
  readonly idleMs?: number
  /** Size of the early writes of a large chunk that is still arriving; 1 MiB by default. */
  readonly earlyBytes?: number
  /** The largest batch that one call writes and syncs. */
  readonly syncedWriteBytes?: number
  /** Limit on the index records that wait in memory. With 0, each batch of the log is written to the index at once. */
  readonly indexBufferBytes?: number
  /** The size of the index at which small chunks no longer get a copy in it; 1 GiB by default. */
  readonly indexBytes?: number
  /** Gets a view of the buffered records when the disk opens. The simulator finds and damages new chunks with it. */
  readonly onIndexBuffer?: (peek: (id: number) => Uint8Array | undefined) => void
  /** Time between two probes; 5 s by default. */
  readonly probeMs?: number
  /** Thresholds for slow and hung I/O; see diskHealthTimes. */
  readonly health?: DiskHealthTimes
  /** Limit on concurrent I/Os, so that a hung disk cannot take all I/O threads; none by default. */
  readonly ioAtOnce?: number
}

/** The cause of a disk's failure when an I/O did not return. */
export class Hang extends Error {
  readonly kind: IoKind

  constructor(kind: IoKind) {
    super(`no answer: ${kind}`)
    this.kind = kind
  }
}

/** Without these, the gate tracks only whether the disk has failed. */
export interface GateDeps {
  readonly clock: Clock
  readonly metrics: Metrics
  readonly times?: DiskHealthTimes
}

export class DiskGate {
  readonly #path: string
  readonly #world: GateDeps | undefined
  readonly #health: DiskHealth
  readonly #times: Readonly<Record<IoKind, Histogram>> | undefined
  readonly failMs: number
  readonly work = new DiskWork()
  /** Completed syncs. */
  syncs = 0
  /** The kind of I/O whose hang failed the disk, if any. */
  hungIn: IoKind | undefined
  /** Only the index failed, so a restart recovers the disk from the log. */
  repairableByRestart = false
  /** Open extent files were removed and not written back, so a restart loses their data. */
  holdsRemovedFiles = false
  /** The disk turned read-only because its index ran out of space or inodes. */
  isIndexFull = false
  #state: DiskState = 'ok'
  #reason = ''
  #failure: StoreError | undefined
  #refusal: StoreError | undefined
  #closing = false
  #handlers: ((reason: Error) => void)[] = []
  #healthHandlers: ((state: DiskState, reason: string) => void)[] = []

  constructor(path: string, world?: GateDeps) {
    this.#path = path
    this.#world = world
    this.failMs = (world?.times ?? diskHealthTimes).failMs
    this.#health = new DiskHealth(world?.times)
    if (world === undefined) return
    const timesOf = (kind: IoKind): Histogram => world.metrics.histogram('holdfast_disk_io_seconds', { kind })
    this.#times = {
      read: timesOf('read'),
      write: timesOf('write'),
      sync: timesOf('sync'),
      lookup: timesOf('lookup'),
      index: timesOf('index'),
    }
  }

  /** Set once the disk has failed. No further I/O is started. */
  get failure(): StoreError | undefined {
    return this.#failure
  }

  /** Set when the disk takes no writes any more: it failed or turned read-only. */
  get refusal(): StoreError | undefined {
    return this.#refusal
  }

  get closing(): boolean {
    return this.#closing
  }

  get state(): DiskState {
    return this.#state
  }

  /** One line; empty while the disk is ok. */
  get reason(): string {
    return this.#reason
  }

  get figures(): DiskFigures {
    return this.#health.figures(this.#nowMs())
  }

  #nowMs(): number {
    return this.#world?.clock.monotonicMs() ?? 0
  }

  startClosing(): void {
    this.#closing = true
  }

  /** DISK_FAILED or SHUTTING_DOWN when the disk takes no new work. */
  get obstacle(): StoreError | undefined {
    if (this.#failure !== undefined || !this.#closing) return this.#failure
    return new StoreError('SHUTTING_DOWN', `disk ${this.#path} is closing: use another replica`)
  }

  check(): void {
    const { obstacle } = this
    if (obstacle !== undefined) throw obstacle
  }

  /** The same for work that writes: a read-only disk throws too. */
  checkWritable(): void {
    if (this.#refusal !== undefined) throw this.#refusal
    this.check()
  }

  /** Records a completed I/O. `timeoutFactor` multiplies its latency thresholds. `work` explains `busyMs` of it. */
  ioDone(kind: IoKind, ms: number, timeoutFactor = 1, busyMs = 0): void {
    const nowMs = this.#nowMs()
    this.#times?.[kind].observe(ms / 1000)
    if (kind === 'sync') this.syncs++
    this.#health.done(kind, ms / timeoutFactor, nowMs, busyMs / timeoutFactor)
    this.evaluate(undefined, nowMs)
  }

  /** Records a failed I/O. `place` identifies the location on disk. */
  ioError(kind: IoKind, error: unknown, place = ''): void {
    const found = ioErrorClass(error)
    this.#world?.metrics.count('holdfast_disk_errors_total', 1, { kind, error: found })
    if (this.#refusal === undefined) this.isIndexFull = kind === 'index' && found === 'full'
    this.#health.error(kind, found, messageOf(error), place, this.#nowMs())
    this.evaluate(error)
  }

  /** Records that an I/O has been pending for `ms`. Returns true if it must be abandoned. */
  ioWaiting(kind: IoKind, ms: number): boolean {
    const over = ms >= this.failMs
    if (over && this.#failure === undefined) this.hungIn = kind
    this.#health.waiting(kind, ms, this.#nowMs())
    this.evaluate(over ? new Hang(kind) : undefined)
    return over || this.hungIn !== undefined
  }

  /** Time since a probe or a sync last succeeded. */
  get sinceSuccessMs(): number {
    const nowMs = this.#nowMs()
    return nowMs - (this.#health.lastSuccessMs ?? nowMs)
  }

  /** Records the end of a probe, with its error if it had one. */
  probed(error?: unknown): void {
    this.#health.probed(error === undefined ? undefined : ioErrorClass(error), messageOf(error), this.#nowMs())
    this.evaluate(error)
  }

  /** Fails a disk whose probe is overdue. */
  failAsHung(): void {
    this.hungIn = 'write'
    this.#health.fail(`it hangs: no answer within ${Math.round(this.sinceSuccessMs / 1000)} s`)
    this.evaluate(new Hang(this.hungIn))
  }

  /** Re-evaluates the health rules and notifies handlers of a state change. */
  evaluate(cause?: unknown, nowMs: number = this.#nowMs()): void {
    const { state, reason } = this.#health.verdict(nowMs)
    if (state === this.#state) {
      this.#reason = reason
      return
    }
    this.#state = state
    this.#reason = reason
    if (state === 'read-only') {
      const message = `disk ${this.#path} is read-only (${reason}): reads still work; write to another disk`
      this.#refusal = new StoreError('DISK_FAILED', message, { cause })
    }
    if (state === 'failed') {
      // Only the index causes CORRUPT here, and the log can restore it.
      this.repairableByRestart = isStoreError(cause) && cause.code === 'CORRUPT'
      const advice = this.repairableByRestart
        ? 'restart the node, which rebuilds the index from the log'
        : failedDiskAdvice
      const message = `disk ${this.#path} failed: ${reason}; ${advice}`
      const failure = new StoreError('DISK_FAILED', message, { cause })
      this.#failure = failure
      this.#refusal = failure
      for (const handler of this.#handlers.splice(0)) handler(failure)
    }
    for (const handler of this.#healthHandlers) handler(state, reason)
  }

  /** Turns the disk read-only if `cause` is a full or read-only filesystem. Otherwise returns false. */
  turnReadOnly(doing: string, cause: unknown): boolean {
    const found = ioErrorClass(cause)
    if (found !== 'full' && found !== 'read-only') return false
    this.#health.refuseWrites(`${doing}: ${messageOf(cause)}`)
    this.evaluate(cause)
    return true
  }

  /** Turns the disk read-only. */
  refuseWrites(reason: string): void {
    this.#health.refuseWrites(reason)
    this.evaluate()
  }

  /** Gives a read-only disk a newer reason. */
  updateReason(reason: string): void {
    this.#health.updateReason(reason)
    this.evaluate()
  }

  /** Fails the disk. The first cause wins, and later calls return the same error. */
  fail(doing: string, cause: unknown): StoreError {
    this.#health.fail(`${doing}: ${messageOf(cause)}`)
    this.evaluate(cause)
    return this.#failure as StoreError
  }

  /**
   * Handles a write error and returns the error for the waiting callers. It fails the disk, unless the disk only turned
   * read-only, or the process ran out of resources in a step that can be retried.
   */
  stop(doing: 'writing' | 'syncing' | 'writing the index' | 'saving the index', cause: unknown): StoreError {
    if (this.#failure !== undefined) return this.#failure
    const found = ioErrorClass(cause)
    if (this.#refusal !== undefined && (cause === this.#refusal || found !== 'io')) return this.#refusal
    if (found === 'other' && doing === 'writing') {
      const message = `disk ${this.#path}: ${messageOf(cause)}; raise the limits of this process, try again later`
      return new StoreError('OVERLOADED', message, { cause, details: { retryAfterMs: 1000 } })
    }
    return this.fail(doing, cause)
  }

  /** Called once, also when the disk failed before the handler was set. */
  onFailed(handler: (reason: Error) => void): void {
    if (this.#failure !== undefined) handler(this.#failure)
    else this.#handlers.push(handler)
  }

  /** Called after each change of the state. */
  onHealth(handler: (state: DiskState, reason: string) => void): void {
    this.#healthHandlers.push(handler)
  }
}

function messageOf(error: unknown): string {
  let at = error
  // Use LevelDB's own message. The wrapper's advice to restore does not apply to an index, which is rebuilt.
  if (isStoreError(error) && error.code === 'CORRUPT')
    while (at instanceof Error && at.cause instanceof Error) at = at.cause
  return at instanceof Error ? at.message : String(at)
}
