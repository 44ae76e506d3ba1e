/**
 * Gives the space of deleted chunks back: what is still of use in an extent is appended to the log again, and the empty
 * extent is recycled; an extent that is mostly of use keeps its place, and what is dead in it is given back to the filesystem
 * (hole-puncher.ts), as far as that can be done. When and which: core/chunk/compaction.ts; how fast: core/chunk/pace.ts.
 *
 * Invariants: nothing here recycles, an extent goes when a checkpoint covers what emptied it and no reader is in it
 * (docs/RULES.md, rule 5); an extent that hides older copies of deleted chunks is looked through before it goes; one extent
 * at a time; it ends at once on close and on failure. The moves themselves: mover.ts.
 */

import { liveRatioWanted, movedBytes, pressureOf, type Room } from '../../../core/chunk/compaction.ts'
import { Pace } from '../../../core/chunk/pace.ts'
import { firstGroupOffset } from '../../../core/chunk/position.ts'
import { ioErrorClass } from '../../../core/health/disk.ts'
import { asStoreError, isStoreError } from '../../../model/errors.ts'
import { limits } from '../../../model/limits.ts'
import type { Timer } from '../../../ports/clock.ts'
import type { HeldExtent } from '../log/extent-table.ts'
import { Mover, type MoverParts } from './mover.ts'
import { Puncher } from './hole-puncher.ts'
import type { CompactionOptions } from '../types.ts'

/** After a change that makes an extent worth compacting: its next deletes may come in a moment and save moves. */
const settleMs = 5000
/** From this pressure on space is what clients need most. */
const pressedFrom = 0.9
export const compactionDefaults: CompactionOptions = {
  liveRatio: 0.5,
  bytesPerSecond: 64 * 1024 * 1024,
  idleMs: 300_000,
}

/** A crowded arena, or a process without descriptors. */
function isShortage(error: unknown): boolean {
  return (isStoreError(error) && error.code === 'OVERLOADED') || ioErrorClass(error) === 'other'
}

/** That and a full disk are expected: it is tried again. */
function isPassing(error: unknown): boolean {
  return isShortage(error) || (isStoreError(error) && error.code === 'NO_SPACE')
}

export interface CompactorParts extends MoverParts {
  readonly options: CompactionOptions
  /** Space of the disk; `writable` is what moves may take. */
  readonly room: () => Room
}

export class Compactor {
  readonly #disk: CompactorParts
  readonly #pace: Pace
  readonly #mover: Mover
  readonly #puncher: Puncher
  readonly #stopped = new AbortController()
  /** Extents that somebody was reading: when he is done nothing else may ever change in them. */
  readonly #later = new Set<number>()
  #running = false
  #timer: Timer | undefined
  #timerMs = 0
  #wake: (() => void) | undefined

  constructor(disk: CompactorParts) {
    this.#disk = disk
    this.#pace = new Pace(disk.options.bytesPerSecond, this.#nowMs())
    const pass = {
      signal: this.#stopped.signal,
      over: () => this.#over,
      allow: (bytes: number) => this.#allow(bytes),
      moved: (bytes: number) => this.#show(bytes, 1),
      failed: (error: unknown) => this.#failed(error),
    }
    this.#mover = new Mover(disk, pass)
    this.#puncher = new Puncher(disk, pass, disk.options.punchBytes)
    disk.parts.ledger.onBooked(() => this.look())
    // What stopped for want of room goes on when there is some, also on a disk that nobody writes to.
    disk.parts.table.onFreed(() => this.look())
    this.#show(0, 0)
  }

  #nowMs(): number {
    return this.#disk.deps.clock.monotonicMs()
  }

  /** A client's operation begins or ends; with `ms`: a write that took so long. */
  client(ms?: number): void {
    this.#pace.client(this.#nowMs())
    if (ms !== undefined) this.#pace.took(ms)
  }

  /** Ends what runs; whoever waits for the disk's work sees it end. */
  stop(): void {
    this.#stopped.abort()
    this.#timer?.cancel()
    this.#timer = undefined
    this.#wake?.()
  }

  get #over(): boolean {
    return this.#stopped.signal.aborted || this.#disk.gate.refusal !== undefined || this.#disk.gate.closing
  }

  /** Something changed: starts now, or later, or sees that there is nothing to do. */
  look(): void {
    if (this.#running || this.#over) return
    const { ranking } = this.#disk.parts.ledger
    if (this.#disk.parts.checkpointer.unsettled !== undefined) return this.#start()
    if (this.#pick() !== undefined) {
      if (this.#pressure() >= pressedFrom) this.#start()
      else this.#startIn(settleMs)
    } else if (this.#isHeadWanted()) this.#startIn(settleMs)
    else if (this.#disk.parts.table.hasSpare && this.#idleInMs() === 0) this.#start()
    else if ((ranking.untidy || this.#disk.parts.table.hasSpare) && this.#idleInMs() > 0)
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
    const idle = ranking.untidy && this.#idleInMs() === 0
    const ratio = liveRatioWanted(this.#disk.options.liveRatio, this.#pressure(), idle)
    return ranking.pick(ratio, this.#disk.room().writable, checkpointer.position.extent, this.#puncher.able)
  }

  /**
   * True when the disk has no room for another chunk and would have it without what is dead in the extent that the log is in: nothing
   * else would ever make the log leave it, because puts are refused.
   */
  #isHeadWanted(): boolean {
    const { ledger, checkpointer, log } = this.#disk.parts
    const { extent, offset } = checkpointer.position
    const live = ledger.liveBytes(extent) + ledger.tombstones.noteBytes(extent)
    const written = offset - firstGroupOffset
    const { free, writable, reserve } = this.#disk.room()
    const { roomBytes = limits.chunkBytesMax, liveRatio } = this.#disk.options
    const lackingBytes = roomBytes - (free - reserve)
    // An eighth at least: what is written for it must not call for the next time.
    if (lackingBytes <= 0 || written - live < Math.max(lackingBytes, roomBytes / 8)) return false
    if (live >= written * liveRatioWanted(liveRatio, this.#pressure(), false)) return false
    return this.#puncher.able || (ledger.pinnedBytes(extent) === 0 && movedBytes(live) <= writable - log.roomBytes)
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
        this.#show(0, 0)
        if (this.#over) return
        if (again > 0) this.#startIn(again)
        else this.look()
      })
  }

  #failed(error: unknown): void {
    if (this.#over) return
    const { code, message } = asStoreError(error, 'compact')
    if (isPassing(error)) return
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
        if (this.#isHeadWanted()) this.#disk.parts.log.leave()
        else if (this.#idleInMs() === 0) await this.#disk.parts.table.trim()
        return
      }
      try {
        if (await this.#compact(next)) continue
      } catch (error) {
        if (this.#over || isPassing(error)) throw error
        this.#failed(error)
      }
      // What could not be emptied now is left until its figures change, so that it does not keep the others waiting.
      if (!this.#over && ledger.liveBytes(next) > 0) ledger.ranking.setAside(next)
    }
  }

  /** Undefined when the extent is gone or cannot be opened; a shortage of the process is thrown, for it says nothing about it. */
  #hold(extent: number): Promise<HeldExtent | undefined> {
    return this.#disk.parts.table.hold(extent).catch((error: unknown) => {
      if (isShortage(error)) throw error
      return undefined
    })
  }

  /** An empty extent: what it hides is said again, then it may go. Without room for that it goes all the same. */
  async #settle(extent: number): Promise<void> {
    const { checkpointer } = this.#disk.parts
    const held = await this.#hold(extent)
    try {
      if (held !== undefined && !(await this.#mover.walk(held))) return
    } catch (error) {
      if (this.#over) return
      // It must not go before what it hides was said again.
      if (isShortage(error)) throw error
      this.#failed(error)
    } finally {
      held?.release()
    }
    checkpointer.settled(extent)
  }

  /** True when the extent is still in use and its figures say whether there is more to do. */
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
        ranking.setSolid(extent)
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

  /** Waits until `bytes` may be read and written. False when it is over. */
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

  #show(bytes: number, chunks: number): void {
    const { metrics } = this.#disk.deps
    const { ranking } = this.#disk.parts.ledger
    metrics.count('holdfast_disk_compaction_bytes_total', bytes)
    metrics.count('holdfast_disk_compaction_chunks_total', chunks)
    if (bytes > 0) return
    metrics.gauge('holdfast_disk_compaction_backlog_bytes', ranking.deadBytes)
    metrics.gauge('holdfast_disk_pinned_bytes', ranking.pinnedBytes)
  }
}
