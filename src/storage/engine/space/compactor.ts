/**
 * Reclaims the space of deleted chunks. A sparse extent's live chunks are appended again (mover.ts) so that it can be
 * recycled. A mostly live extent gets holes punched instead, if possible (hole-puncher.ts). Selection is in
 * core/chunk/compaction.ts, and the rate limit in core/chunk/pace.ts.
 *
 * Invariants: only a checkpoint retires an extent, never this class (docs/RULES.md, rule 5). An extent that may hold
 * needed tombstones is scanned first. One extent is compacted at a time. Work stops at once on close or failure.
 */

import { brokenAssertionIn } from '../../../base/assert.ts'
import { gainPartMin, liveRatioWanted, movedBytes, pressureOf, type DiskSpace } from '../../../core/chunk/compaction.ts'
import { BackgroundThrottle } from '../../../core/chunk/pace.ts'
import { firstGroupOffset } from '../../../core/chunk/position.ts'
import { ioErrorClass } from '../../../core/health/disk.ts'
import { asStoreError, isStoreError } from '../../../model/errors.ts'
import { limits } from '../../../model/limits.ts'
import type { Timer } from '../../../ports/clock.ts'
import { type Task, taskOf } from '../../../ports/tasks.ts'
import type { HeldExtent } from '../log/extent-table.ts'
import { Mover, type MoverParts } from './mover.ts'
import { HolePuncher } from './hole-puncher.ts'
import type { CompactionOptions } from '../types.ts'

/** Delay before compacting, because further deletes may follow and save moves. */
const settleMs = 5000
/** The same delay, and that of a retry, while writers need the space. */
const pressedSettleMs = 200
/** From this space pressure on, compaction runs at once and at full rate. */
const pressedFrom = 0.9
/** A disk is idle while it receives less than this in `idleMs`, and less than this part of its live bytes. */
const trickleBytes = 16 * 1024 * 1024
const tricklePart = 1 / 256
/** Below this mean size, a move takes much CPU time for each byte, and its own padding undoes a small gain. */
const tinyChunkBytes = 512
export const compactionDefaults: CompactionOptions = {
  liveRatio: 0.5,
  bytesPerSecond: 64 * 1024 * 1024,
  idleMs: 300_000,
}

/** A full arena, or a process out of descriptors. */
function isShortage(error: unknown): boolean {
  return (isStoreError(error) && error.code === 'OVERLOADED') || ioErrorClass(error) === 'other'
}

/** Expected errors, which are retried. */
function isTransient(error: unknown): boolean {
  return isShortage(error) || (isStoreError(error) && error.code === 'NO_SPACE')
}

export interface CompactorParts extends MoverParts {
  readonly options: CompactionOptions
  /** Space of the disk; `writable` is what moves may take. */
  readonly room: () => DiskSpace
}

export class Compactor {
  readonly #task: Task
  readonly #disk: CompactorParts
  readonly #pace: BackgroundThrottle
  readonly #mover: Mover
  readonly #puncher: HolePuncher
  readonly #stopped = new AbortController()
  /** Extents that were busy during hole punching. Nothing else may trigger a retry. */
  readonly #later = new Set<number>()
  #running = false
  #timer: Timer | undefined
  #timerMs = 0
  /** When writes last ended the idle time, and the bytes that have come since `sinceMs`. */
  #busyMs: number
  #received = { bytes: 0, sinceMs: 0 }
  /** The last extent that the log was asked to leave for its unused space. A roll that fails is not repeated. */
  #leftExtent = 0
  #wake: (() => void) | undefined

  constructor(disk: CompactorParts) {
    this.#disk = disk
    this.#task = taskOf(disk.deps, 'compact a disk', { instance: disk.path })
    this.#pace = new BackgroundThrottle(disk.options.bytesPerSecond, this.#nowMs())
    this.#busyMs = this.#nowMs()
    const pass = {
      signal: this.#stopped.signal,
      over: () => this.#over,
      allow: (bytes: number) => this.#allow(bytes),
      moved: (bytes: number) => this.#recordMetrics(bytes, 1),
      failed: (error: unknown) => this.#failed(error),
    }
    this.#mover = new Mover(disk, pass)
    this.#puncher = new HolePuncher(disk, pass, disk.options.punchBytes)
    disk.parts.ledger.onBatchApplied(() => this.schedule())
    // Resume after a stop for lack of space, even without client writes.
    disk.parts.table.onFreed(() => this.schedule())
    this.#recordMetrics(0, 0)
  }

  #nowMs(): number {
    return this.#disk.deps.clock.monotonicMs()
  }

  /** Any activity slows compaction, but only writes put it off. */
  recordClientActivity(): void {
    this.#pace.recordActivity(this.#nowMs())
  }

  recordWrite(bytes: number, latencyMs: number): void {
    const nowMs = this.#nowMs()
    this.#pace.recordActivity(nowMs)
    this.#pace.recordLatency(latencyMs)
    if (nowMs - this.#received.sinceMs > this.#disk.options.idleMs) this.#received = { bytes: 0, sinceMs: nowMs }
    this.#received.bytes += bytes
    if (this.#received.bytes < Math.min(trickleBytes, this.#disk.parts.ledger.totalLiveBytes * tricklePart)) return
    this.#received = { bytes: 0, sinceMs: nowMs }
    this.#busyMs = nowMs
  }

  /** The part of the rate that the clients leave to background work. */
  get ratePart(): number {
    return this.#pace.part(this.#nowMs(), false)
  }

  stop(): void {
    this.#task.close()
    this.#stopped.abort()
    this.#timer?.cancel()
    this.#timer = undefined
    this.#wake?.()
  }

  get #over(): boolean {
    return this.#stopped.signal.aborted || this.#disk.gate.refusal !== undefined || this.#disk.gate.closing
  }

  /** Starts or schedules compaction if there is work. */
  schedule(): void {
    if (this.#over) return
    const isPressed = this.#isPressed()
    if (isPressed) this.#disk.parts.checkpointer.reclaimNow()
    if (this.#running) return
    const { ranking } = this.#disk.parts.ledger
    if (this.#disk.parts.checkpointer.unsettled !== undefined) return this.#start()
    if (this.#pick() !== undefined) {
      if (isPressed) this.#start()
      else this.#startIn(settleMs)
    } else if (this.#isHeadWanted()) this.#startIn(pressedSettleMs)
    else if (this.#disk.parts.table.hasSpare && this.#idleInMs() === 0) this.#start()
    else if (this.#disk.parts.table.hasSpare && isPressed) this.#startIn(pressedSettleMs)
    else if ((ranking.hasExcessWaste || this.#disk.parts.table.hasSpare) && this.#idleInMs() > 0)
      this.#startIn(this.#idleInMs())
    else if (this.#slack() !== undefined) this.#startIn(Math.max(settleMs, this.#idleInMs()))
    else if (ranking.hasExcessWaste && this.#unreadInMs() > 0) this.#startIn(this.#unreadInMs())
  }

  #unreadInMs(): number {
    return Math.max(0, this.#disk.options.idleMs - this.#pace.quietMs(this.#nowMs()))
  }

  /** Where the disk has more unused space than it keeps when idle. One that is short of space needs its extents. */
  #slack(): 'head' | 'files' | undefined {
    const { ledger, log, table } = this.#disk.parts
    const most = table.idleSlackBytes(ledger.totalLiveBytes)
    const { extent, dead } = this.#head()
    const isHead = dead + log.roomBytes > most && extent !== this.#leftExtent && !this.#hasTinyChunks()
    if ((!isHead && table.freeBytes <= most) || table.isRefused || this.#pressure() > 0) return undefined
    return isHead ? 'head' : 'files'
  }

  /** Returns unused space to the filesystem. The active extent can be compacted only after the log has left it. */
  async #trim(): Promise<void> {
    const { ledger, log, table } = this.#disk.parts
    await table.trim()
    const slack = this.#slack()
    if (slack === undefined) return
    await table.shrink(ledger.totalLiveBytes)
    if (slack !== 'head') return
    this.#leftExtent = this.#head().extent
    log.requestRoll()
  }

  #hasTinyChunks(): boolean {
    const { totalLiveBytes, chunks } = this.#disk.parts.ledger
    return totalLiveBytes < chunks * tinyChunkBytes
  }

  #idleInMs(): number {
    return Math.max(0, this.#busyMs + this.#disk.options.idleMs - this.#nowMs())
  }

  #startIn(ms: number): void {
    const dueMs = this.#nowMs() + ms
    if (this.#timer !== undefined && this.#timerMs <= dueMs) return
    this.#timer?.cancel()
    this.#timerMs = dueMs
    this.#timer = this.#disk.deps.clock.after(ms, () => {
      this.#timer = undefined
      this.#start()
    })
  }

  #pressure(): number {
    return pressureOf(this.#disk.room())
  }

  /** True if writers will soon need the space. A small disk gets there within seconds, whatever its pressure is. */
  #isPressed(): boolean {
    const room = this.#disk.room()
    return pressureOf(room) >= pressedFrom || room.free < 1.5 * room.reserve
  }

  /** Bytes that the disk lacks for another chunk; negative if it has more. */
  #lackingBytes(): number {
    const { free, reserve } = this.#disk.room()
    return (this.#disk.options.roomBytes ?? limits.chunkBytesMax) - (free - reserve)
  }

  /**
   * Bytes that will become writable when they are needed: dead ones, and the next extent while it is prepared.
   * Excludes those that a full disk has no space to reach.
   */
  get freeableBytes(): number {
    if (this.#over) return 0
    const { ledger, checkpointer, table } = this.#disk.parts
    const { rankedBytes, emptyBytes } = ledger.ranking
    const pendingBytes = emptyBytes + checkpointer.retiredBytes + table.preparingBytes
    const hasRoom = this.#lackingBytes() <= 0
    const headBytes = hasRoom || this.#isHeadWanted() ? this.#head().dead : 0
    const canProceed = hasRoom || this.#running || pendingBytes + headBytes > 0 || this.#pick() !== undefined
    return pendingBytes + headBytes + (canProceed ? rankedBytes : 0)
  }

  /** The written bytes of the active extent. */
  #head(): { extent: number; live: number; dead: number } {
    const { ledger, checkpointer } = this.#disk.parts
    const { extent, offset } = checkpointer.position
    const live = ledger.liveBytes(extent) + ledger.tombstones.tombstoneBytes(extent)
    return { extent, live, dead: Math.max(0, offset - firstGroupOffset - live) }
  }

  #pick(): number | undefined {
    const { ledger, checkpointer } = this.#disk.parts
    const { ranking } = ledger
    const idleRatio = this.#idleInMs() === 0 ? ranking.idleLiveRatio(this.#unreadInMs() > 0, this.#hasTinyChunks()) : 0
    const busyRatio = liveRatioWanted(this.#disk.options.liveRatio, this.#pressure())
    const ratio = this.#lackingBytes() > 0 ? 1 : Math.max(idleRatio, busyRatio)
    const head = this.#isPressed() ? undefined : checkpointer.position.extent
    return ranking.pick(ratio, this.#disk.room().writable, head, this.#puncher.supported)
  }

  /**
   * True if the disk has no space for another chunk, but would have after reclaiming the active extent's dead bytes.
   * Puts are refused, so nothing else would make the log leave that extent.
   */
  #isHeadWanted(): boolean {
    const { ledger, log } = this.#disk.parts
    const { extent, live, dead } = this.#head()
    const { writable } = this.#disk.room()
    const { roomBytes = limits.chunkBytesMax } = this.#disk.options
    const lackingBytes = this.#lackingBytes()
    // Require a gain of an eighth of `roomBytes`, so that one round's own writes do not trigger the next.
    if (lackingBytes <= 0 || dead < Math.max(lackingBytes, roomBytes / 8, live * gainPartMin)) return false
    return this.#puncher.supported || (ledger.pinnedBytes(extent) === 0 && movedBytes(live) <= writable - log.roomBytes)
  }

  #start(): void {
    if (this.#running || this.#over) return
    this.#running = true
    let again = settleMs
    this.#task
      .run(() => this.#disk.work.run(() => this.#run()))
      .then(
        () => {
          again = this.#later.size === 0 ? 0 : this.#isPressed() ? pressedSettleMs : settleMs
        },
        (error: unknown) => this.#logFailure(error),
      )
      .finally(() => {
        this.#running = false
        this.#recordMetrics(0, 0)
        if (this.#over) return
        if (again > 0) this.#startIn(again)
        else this.schedule()
      })
  }

  #failed(error: unknown): void {
    if (brokenAssertionIn(error)) throw error
    this.#task.failed(error)
    this.#logFailure(error)
  }

  #logFailure(error: unknown): void {
    if (this.#over) return
    const { code, message } = asStoreError(error, 'compact')
    if (isTransient(error)) return
    if (brokenAssertionIn(error)) this.#stopped.abort()
    this.#disk.deps.log.warn('compaction met a failure', {
      disk: this.#disk.path,
      code,
      reason: message,
    })
  }

  async #run(): Promise<void> {
    const { checkpointer, ledger } = this.#disk.parts
    for (const extent of this.#later)
      ledger.ranking.update(extent, ledger.liveBytes(extent), ledger.pinnedBytes(extent))
    this.#later.clear()
    let busyHead = checkpointer.position.extent
    while (!this.#over) {
      this.#task.progressed()
      if (this.#isPressed()) checkpointer.reclaimNow()
      const empty = checkpointer.unsettled
      if (empty !== undefined) {
        await this.#settle(empty)
        continue
      }
      const next = this.#pick()
      if (next === undefined) {
        if (this.#isHeadWanted()) this.#disk.parts.log.requestRoll()
        else if (this.#idleInMs() === 0 || this.#isPressed()) await this.#trim()
        return
      }
      if (this.#idleInMs() > 0 || this.#pressure() > 0) busyHead = checkpointer.position.extent
      // An idle disk filled this extent by moves. Its waste is their padding, which another move would only repeat.
      const isPadding = next > busyHead && ledger.ranking.liveRatio(next) >= this.#disk.options.liveRatio
      try {
        if (!isPadding && (await this.#compact(next))) continue
      } catch (error) {
        if (this.#over || isTransient(error)) throw error
        this.#failed(error)
      }
      // Skip an extent that could not be emptied until its figures change, so that it does not block others.
      if (!this.#over && ledger.liveBytes(next) > 0) ledger.ranking.setAside(next)
    }
  }

  /** Undefined if the extent is gone or does not open. Throws on a resource shortage, which is transient. */
  #hold(extent: number): Promise<HeldExtent | undefined> {
    return this.#disk.parts.table.hold(extent).catch((error: unknown) => {
      if (isShortage(error)) throw error
      return undefined
    })
  }

  /** Rewrites an empty extent's tombstones so that it can be retired. If there is no space, it is retired anyway. */
  async #settle(extent: number): Promise<void> {
    const { checkpointer } = this.#disk.parts
    const held = await this.#hold(extent)
    try {
      if (held !== undefined && !(await this.#mover.walk(held))) return
    } catch (error) {
      if (this.#over) return
      // Retry later: the tombstones must be rewritten first.
      if (isShortage(error)) throw error
      this.#failed(error)
    } finally {
      held?.release()
    }
    checkpointer.settled(extent)
  }

  /** True if the extent stays in use and its updated figures decide whether more work is needed. */
  async #compact(extent: number): Promise<boolean> {
    const { ledger } = this.#disk.parts
    const held = await this.#hold(extent)
    if (held === undefined) return false
    try {
      const { ranking } = ledger
      const movable = ranking.fits(extent, this.#disk.room().writable)
      const sparse = ranking.liveRatio(extent) < this.#disk.options.liveRatio
      if (!movable || !sparse) {
        const punched = await this.#puncher.punch(held)
        if (punched === 'later') {
          if (movable && this.#lackingBytes() > 0) await this.#empty(held)
          else this.#later.add(extent)
          return false
        }
        if (punched > 0) return true
        ranking.markFullyPunched(extent)
        if (!movable) return !this.#over
      }
      if (!this.#over) await this.#empty(held)
      return false
    } finally {
      held.release()
    }
  }

  async #empty(held: HeldExtent): Promise<void> {
    const { ledger, checkpointer } = this.#disk.parts
    const extent = held.sequence
    if (!(await this.#mover.walk(held))) return
    if (ledger.liveBytes(extent) > ledger.pinnedBytes(extent)) await this.#mover.search(held)
    if (this.#over || ledger.liveBytes(extent) > 0) return
    this.#disk.deps.metrics.count('holdfast_disk_compaction_extents_total')
    checkpointer.settled(extent)
  }

  /** Waits for the rate limit. False if compaction has stopped. */
  async #allow(bytes: number): Promise<boolean> {
    this.#task.progressed()
    const waitMs = this.#pace.take(bytes, this.#nowMs(), this.#isPressed())
    if (waitMs > 0 && !this.#over) {
      await new Promise<void>((resolve) => {
        const timer = this.#disk.deps.clock.after(waitMs, resolve)
        this.#wake = () => {
          timer.cancel()
          resolve()
        }
      })
      this.#wake = undefined
    }
    return !this.#over
  }

  #recordMetrics(bytes: number, chunks: number): void {
    const { metrics } = this.#disk.deps
    const { ranking } = this.#disk.parts.ledger
    metrics.count('holdfast_disk_compaction_bytes_total', bytes)
    metrics.count('holdfast_disk_compaction_chunks_total', chunks)
    if (bytes > 0) return
    metrics.gauge('holdfast_disk_compaction_backlog_bytes', ranking.deadBytes)
    metrics.gauge('holdfast_disk_pinned_bytes', ranking.pinnedBytes)
  }
}
