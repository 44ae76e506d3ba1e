/**
 * How much may still be written to a disk. Ordinary chunks leave the reserve and the headroom above it. Chunks of writes
 * that free space may use the headroom, and moves also a part of the reserve. Invariant: incoming chunks count as
 * written.
 */

import { Semaphore } from '../../../base/async/semaphore.ts'
import type { DiskSpace } from '../../../core/chunk/compaction.ts'
import { StoreError } from '../../../model/errors.ts'
import type { Clock } from '../../../ports/clock.ts'
import { keptOfReserve } from '../log/free-extents.ts'
import type { DiskParts } from '../parts.ts'
import type { DiskOptions } from '../types.ts'
import type { Ballast } from './ballast.ts'
import type { Compactor } from './compactor.ts'

/** How long a put waits for compaction. It is shorter than the time after which a node takes its arena for stuck. */
const waitMsDefault = 1000
const pollMs = 20
const retryAfterMs = 100
/** The part of the reserve that writes which free space get even if another program has taken the headroom. */
const overdraftPart = 1 / 32

interface BudgetParts extends Pick<DiskParts, 'space' | 'table' | 'log'> {
  readonly clock: Clock
  readonly ballast: Ballast
  readonly compactor: () => Compactor
}

export class WriteBudget {
  readonly #path: string
  readonly #waitMs: number
  readonly #parts: BudgetParts
  readonly #reserveBytes: number
  readonly #fixedHeadroomBytes: number
  /** Ordinary puts wait in order, so that small ones cannot starve a large one. */
  readonly #turn = new Semaphore(1)
  #waiting = 0
  #incoming = 0
  #overdraftBytes = 0

  constructor(parts: BudgetParts, { path, reserveBytes, headroomBytes = 0, spaceWaitMs = waitMsDefault }: DiskOptions) {
    this.#path = path
    this.#waitMs = spaceWaitMs
    this.#parts = parts
    this.#reserveBytes = reserveBytes
    this.#fixedHeadroomBytes = headroomBytes
  }

  get #headroomBytes(): number {
    return this.#fixedHeadroomBytes + this.#parts.space.backupRoomBytes
  }

  /** Free bytes of the filesystem, the free extent files and the active extent. */
  get bytes(): number {
    const { space, table, log } = this.#parts
    return space.freeBytes + table.freeBytes + log.roomBytes
  }

  /** Bytes available to ordinary chunks. */
  get forChunks(): number {
    return this.#available(false, 0)
  }

  /** Bytes that compaction can add to `forChunks`. */
  get compactable(): number {
    return Math.floor(this.#available(false, this.#parts.compactor().freeableBytes) - this.forChunks)
  }

  /** What writes that free space can take beyond `forChunks` and `compactable`, if they leave the room for backups. */
  get headroom(): number {
    const { freeableBytes } = this.#parts.compactor()
    const bytes = this.#available(true, freeableBytes) - this.#available(false, freeableBytes)
    return Math.max(0, Math.floor(bytes - this.#parts.space.backupRoomBytes))
  }

  /** 0 if the filesystem is nearly full, even with free extents: the index grows too. */
  #available(freesSpace: boolean, freedBytes: number): number {
    const { space, ballast } = this.#parts
    if (space.freeBytes + freedBytes < this.#reserveBytes * keptOfReserve.move) return 0
    if (ballast.lacksInodes && !freesSpace) return 0
    return Math.max(0, this.#leaving(1) + freedBytes - (freesSpace ? 0 : this.#headroomBytes))
  }

  /** Writable bytes if `part` of the reserve stays untouched. */
  #leaving(part: number): number {
    const { table, log } = this.#parts
    const bytes = this.bytes - this.#reserveBytes * part
    // If no file can be created, only the space in existing files counts.
    return (table.isRefused ? Math.min(bytes, table.freeBytes + log.roomBytes) : bytes) - this.#incoming
  }

  /** Why writes are refused despite free bytes; otherwise empty. */
  get whyRefused(): string {
    if (!this.#parts.table.isRefused && !this.#parts.ballast.lacksInodes) return ''
    return 'its filesystem refuses new files despite free space: no inodes are left, or a quota is used up'
  }

  /** A part of the reserve is left for the index and for deletes. */
  get forMoves(): DiskSpace {
    const reserve = this.#reserveBytes + this.#headroomBytes
    const { totalBytes: total } = this.#parts.space
    return { free: this.#leaving(1) + this.#reserveBytes, writable: this.#leaving(keptOfReserve.move), total, reserve }
  }

  /** Reserves `bytes` until `settle`. Waits briefly if compaction can make room, and otherwise throws `refusal`. */
  async admit(bytes: number, freesSpace: boolean, signal: AbortSignal): Promise<void> {
    const { space, clock, compactor } = this.#parts
    if (space.stale || this.forChunks < bytes) await space.refresh()
    if (this.tryAdmit(bytes, freesSpace)) return
    if (freesSpace && this.#overdraftBytes + bytes <= this.#reserveBytes * overdraftPart) {
      this.#overdraftBytes += bytes
      this.#incoming += bytes
      return this.#parts.ballast.makeRoom()
    }
    const untilMs = clock.monotonicMs() + this.#waitMs
    let release: (() => void) | undefined
    this.#waiting++
    try {
      if (!freesSpace) release = await this.#turn.acquire(1, signal)
      while (!this.#take(bytes, freesSpace)) {
        compactor().schedule()
        const mayWait = !signal.aborted && clock.monotonicMs() < untilMs
        if (!mayWait || !this.#isComing(bytes, freesSpace)) throw this.refusal(bytes, freesSpace)
        await new Promise<void>((resolve) => clock.after(pollMs, resolve))
      }
    } finally {
      this.#waiting--
      release?.()
    }
  }

  /** Synchronous `admit`. False if there is no space, the figure is stale, or other puts are waiting. */
  tryAdmit(bytes: number, freesSpace: boolean): boolean {
    return !this.#parts.space.stale && (freesSpace || this.#waiting === 0) && this.#take(bytes, freesSpace)
  }

  #take(bytes: number, freesSpace: boolean): boolean {
    if (this.#available(freesSpace, 0) < bytes) return false
    this.#overdraftBytes = 0
    this.#incoming += bytes
    return true
  }

  #isComing(bytes: number, freesSpace: boolean): boolean {
    const { freeableBytes } = this.#parts.compactor()
    return freeableBytes > 0 && this.#available(freesSpace, freeableBytes) >= bytes
  }

  /** NO_SPACE, with `retryAfterMs` if compaction will make room for `bytes`. */
  refusal(bytes: number, freesSpace: boolean): StoreError {
    const full = `disk ${this.#path} has no room above its reserve`
    return this.#isComing(bytes, freesSpace)
      ? new StoreError('NO_SPACE', `${full} until compaction has freed some: try again`, { details: { retryAfterMs } })
      : new StoreError('NO_SPACE', `${full}: free some space, add a disk, or write elsewhere`)
  }

  /** Releases admitted bytes, written or not. */
  settle(bytes: number): void {
    this.#incoming -= bytes
  }
}
