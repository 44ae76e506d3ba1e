/**
 * How much may still be written to a disk. New chunks may not use the reserve. Moves free space in the end and may use
 * part of it. Invariant: incoming chunks count as written, so every admitted chunk fits.
 */

import type { DiskSpace } from '../../../core/chunk/compaction.ts'
import { StoreError } from '../../../model/errors.ts'
import { keptOfReserve } from '../log/free-extents.ts'
import type { DiskParts } from '../parts.ts'

export class WriteBudget {
  readonly #path: string
  readonly #parts: Pick<DiskParts, 'space' | 'table' | 'log'>
  readonly #reserveBytes: number
  #incoming = 0

  constructor(path: string, parts: Pick<DiskParts, 'space' | 'table' | 'log'>, reserveBytes: number) {
    this.#path = path
    this.#parts = parts
    this.#reserveBytes = reserveBytes
  }

  /** Free bytes of the filesystem, the free extent files and the active extent. */
  get bytes(): number {
    const { space, table, log } = this.#parts
    return space.freeBytes + table.freeBytes + log.roomBytes
  }

  /** Bytes available to new chunks. 0 if the filesystem is nearly full, even with free extents: the index grows too. */
  get forChunks(): number {
    if (this.#parts.space.freeBytes < this.#reserveBytes * keptOfReserve.move) return 0
    return Math.max(0, this.#leaving(1))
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
    if (!this.#parts.table.isRefused) return ''
    return 'its filesystem refuses new files despite free space: no inodes are left, or a quota is used up'
  }

  /** A part of the reserve is left for the index and for deletes. */
  get forMoves(): DiskSpace {
    const reserve = this.#reserveBytes
    const { totalBytes: total } = this.#parts.space
    return { free: this.#leaving(1) + reserve, writable: this.#leaving(keptOfReserve.move), total, reserve }
  }

  /** Reserves `bytes` until `settle`. Throws NO_SPACE if they would cut into the disk's reserve. */
  async admit(bytes: number): Promise<void> {
    const { space } = this.#parts
    if (space.stale || this.forChunks < bytes) await space.refresh()
    if (this.forChunks < bytes) {
      const message = `disk ${this.#path} has no room above its reserve: free some space, add a disk, or write elsewhere`
      throw new StoreError('NO_SPACE', message)
    }
    this.#incoming += bytes
  }

  /** Synchronous `admit`. False if there is no space or the figure is stale. */
  tryAdmit(bytes: number): boolean {
    if (this.#parts.space.stale || this.forChunks < bytes) return false
    this.#incoming += bytes
    return true
  }

  /** Releases admitted bytes, written or not. */
  settle(bytes: number): void {
    this.#incoming -= bytes
  }
}
