/**
 * Reclaims the space of deleted chunks. A sparse extent's live chunks are appended again (mover.ts) so that it can be
 * recycled. A mostly live extent gets holes punched instead, if possible (hole-puncher.ts). Selection is in
 * core/chunk/compaction.ts, and the rate limit in core/chunk/pace.ts.
 *
 * Invariants: only a checkpoint retires an extent, never this class (docs/RULES.md, rule 5). An extent that may hold
 * needed tombstones is scanned first. One extent is compacted at a time. Work stops at once on close or failure.
 */

import { liveRatioWanted, movedBytes, pressureOf, type DiskSpace } from '../../../core/chunk/compaction.ts'
import { BackgroundThrottle } from '../../../core/chunk/pace.ts'
import { firstGroupOffset } from '../../../core/chunk/position.ts'
import { ioErrorClass } from '../../../core/health/disk.ts'
import { asStoreError, isStoreError } from '../../../model/errors.ts'
import { limits } from '../../../model/limits.ts'
import type { Timer } from '../../../ports/clock.ts'
import type { HeldExtent } from '../log/extent-table.ts'
import { Mover, type MoverParts } from './mover.ts'
import { HolePuncher } from './hole-puncher.ts'
import type { CompactionOptions } from '../types.ts'

/** Delay before compacting, because further deletes may follow and save moves. */
const settleMs = 5000
/** From this space pressure on, compaction runs at once and at full rate. */
const pressedFrom = 0.9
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
  #wake: (() => void) | undefined

  constructor(disk: CompactorParts) {
    this.#disk = disk
    this.#pace = new BackgroundThrottle(disk.options.bytesPerSecond, this.#nowMs())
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

  /** Records client activity; `ms` is the latency of a write. */
  recordClientActivity(ms?: number): void {
    this.#pace.recordActivity(this.#nowMs())
    if (ms !== undefined) this.#pace.recordLatency(ms)
  }

  stop(): void {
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
    if (this.#running || this.#over) return
    const { ranking } = this.#disk.parts.ledger
    if (this.#disk.parts.checkpointer.unsettled !== undefined) return this.#start()
    if (this.#pick() !== undefined) {
      if (this.#pressure() >= pressedFrom) this.#start()
      else this.#startIn(settleMs)
    } else if (this.#isHeadWanted()) this.#startIn(settleMs)
    else if (this.#disk.parts.table.hasSpare && this.#idleInMs() === 0) this.#start()
    else if ((ranking.hasExcessWaste || this.#disk.parts.table.hasSpare) && this.#idleInMs() > 0)
      this.#startIn(this.#idleInMs())
  }

  #idleInMs(): number {
    return Math.max(0, this.#disk.options.idleMs - this.#pace.quietMs(this.#nowMs()))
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

  #pick(): number | undefined {
    const { ledger, checkpointer } = this.#disk.parts
    const { ranking } = ledger
    const idle = ranking.hasExcessWaste && this.#idleInMs() === 0
    const ratio = liveRatioWanted(this.#disk.options.liveRatio, this.#pressure(), idle)
    return ranking.pick(ratio, this.#disk.room().writable, checkpointer.position.extent, this.#puncher.supported)
  }

  /**
   * True if the disk has no space for another chunk, but would have after reclaiming the active extent's dead bytes.
   * Puts are refused, so nothing else would make the log leave that extent.
   */
  #isHeadWanted(): boolean {
    const { ledger, checkpointer, log } = this.#disk.parts
    const { extent, offset } = checkpointer.position
    const live = ledger.liveBytes(extent) + ledger.tombstones.tombstoneBytes(extent)
    const written = offset - firstGroupOffset
    const { free, writable, reserve } = this.#disk.room()
    const { roomBytes = limits.chunkBytesMax, liveRatio } = this.#disk.options
    const lackingBytes = roomBytes - (free - reserve)
    // Require a gain of an eighth of `roomBytes`, so that one round's own writes do not trigger the next.
    if (lackingBytes <= 0 || written - live < Math.max(lackingBytes, roomBytes / 8)) return false
    if (live >= written * liveRatioWanted(liveRatio, this.#pressure(), false)) return false
    return this.#puncher.supported || (ledger.pinnedBytes(extent) === 0 && movedBytes(live) <= writable - log.roomBytes)
  }

  #start(): void {
    if (this.#running || this.#over) return
    this.#running = true
    let again = settleMs
    this.#disk.work
      .run(() => this.#run())
      .then(
        () => {
          again = this.#later.size > 0 ? settleMs : 0
        },
        (error: unknown) => this.#failed(error),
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
    if (this.#over) return
    const { code, message } = asStoreError(error, 'compact')
    if (isTransient(error)) return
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
    while (!this.#over) {
      const empty = checkpointer.unsettled
      if (empty !== undefined) {
        await this.#settle(empty)
        continue
      }
      const next = this.#pick()
      if (next === undefined) {
        if (this.#isHeadWanted()) this.#disk.parts.log.requestRoll()
        else if (this.#idleInMs() === 0) await this.#disk.parts.table.trim()
        return
      }
      try {
        if (await this.#compact(next)) continue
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
          this.#later.add(extent)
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
    const waitMs = this.#pace.take(bytes, this.#nowMs(), this.#pressure() >= pressedFrom)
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
