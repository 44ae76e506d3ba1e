/**
 * Cached free space of the filesystem, for admitting chunks and sizing extents. Callers refresh it when it is stale and
 * before refusing a write, so a full disk recovers by itself. Other programs may take the space at any time.
 */

import type { Clock } from '../../../ports/clock.ts'
import type { ExtentFiles } from '../../../ports/extents.ts'

const freshMs = 1000
/** A report tolerates an older figure than a write does. The disk's probe usually renews it first. */
const reportMs = 6000

export class FilesystemSpace {
  readonly #extents: ExtentFiles
  readonly #clock: Clock
  /** Free space that a meta node on the same filesystem needs. It counts as used. */
  metaReserveBytes = 0
  /** Free space that new chunks leave for metadata backups. Writes that free space may borrow it. */
  backupRoomBytes = 0
  #isAskingBackups = false
  #free = 0
  #ballast = 0
  #total = 0
  #seenMs = Number.NEGATIVE_INFINITY
  #asking: Promise<void> | undefined

  constructor(extents: ExtentFiles, clock: Clock) {
    this.#extents = extents
    this.#clock = clock
  }

  /** Includes the ballast, which is part of the reserve. */
  get freeBytes(): number {
    return Math.max(0, this.#free - this.metaReserveBytes) + this.#ballast
  }

  /** What a new file can take. */
  get writableBytes(): number {
    return this.#free
  }

  get totalBytes(): number {
    return this.#total
  }

  get stale(): boolean {
    return this.#clock.monotonicMs() - this.#seenMs > freshMs
  }

  get staleForReport(): boolean {
    return this.#clock.monotonicMs() - this.#seenMs > reportMs
  }

  /** Updates `backupRoomBytes` in the background. After a failure, the last figure stays. */
  refreshBackupRoom(ask: (() => Promise<number>) | undefined): void {
    if (ask === undefined || this.#isAskingBackups) return
    this.#isAskingBackups = true
    const end = (bytes: number): void => {
      this.backupRoomBytes = bytes
      this.#isAskingBackups = false
    }
    ask().then(end, () => end(this.backupRoomBytes))
  }

  /** Concurrent callers share one query. */
  refresh(): Promise<void> {
    this.#asking ??= this.#ask().finally(() => {
      this.#asking = undefined
    })
    return this.#asking
  }

  async #ask(): Promise<void> {
    const { free, total } = await this.#extents.space()
    if (this.#extents.ballast !== undefined) this.#ballast = await this.#extents.ballast()
    this.#free = free
    this.#total = total
    this.#seenMs = this.#clock.monotonicMs()
  }
}
