/**
 * What may still be written to a disk: by new chunks, which leave the reserve alone, and by moves, which free space in the end and may
 * take a part of it.
 *
 * Invariant: chunks on their way in count as written, so that all that were admitted fit.
 */

import type { Room } from '../../../core/chunk/compaction.ts'
import { StoreError } from '../../../model/errors.ts'
import { keptOfReserve } from '../log/free-extents.ts'
import type { DiskParts } from '../parts.ts'

export class DiskRoom {
  readonly #path: string
  readonly #parts: Pick<DiskParts, 'space' | 'table' | 'log'>
  readonly #reserveBytes: number
  #incoming = 0

  constructor(path: string, parts: Pick<DiskParts, 'space' | 'table' | 'log'>, reserveBytes: number) {
    this.#path = path
    this.#parts = parts
    this.#reserveBytes = reserveBytes
  }

  /** Bytes that can still be written: the filesystem's and those of extents made ahead. */
  get bytes(): number {
    const { space, table, log } = this.#parts
    return space.freeBytes + table.freeBytes + log.roomBytes
  }

  /**
   * Bytes that new chunks may take. None when others have filled the filesystem, whatever there is in extents that were made ahead: the
   * index grows with each chunk.
   */
  get forChunks(): number {
    if (this.#parts.space.freeBytes < this.#reserveBytes * keptOfReserve.move) return 0
    return Math.max(0, this.#leaving(1))
  }

  /** Bytes that may be written when such a part of the reserve is left alone. */
  #leaving(part: number): number {
    const { table, log } = this.#parts
    const bytes = this.bytes - this.#reserveBytes * part
    // Where no file can be made, there is only what the files have that are there.
    return (table.isRefused ? Math.min(bytes, table.freeBytes + log.roomBytes) : bytes) - this.#incoming
  }

  /** Why there is no room although bytes are free; empty when there is nothing to say. */
  get whyRefused(): string {
    if (!this.#parts.table.isRefused) return ''
    return 'its filesystem takes no further file although it has bytes free: no inodes are left, or a quota is used up'
  }

  /** A part of the reserve is left for the index and for deletes. */
  get forMoves(): Room {
    const reserve = this.#reserveBytes
    const { totalBytes: total } = this.#parts.space
    return { free: this.#leaving(1) + reserve, writable: this.#leaving(keptOfReserve.move), total, reserve }
  }

  /** Counts `bytes` as on their way in, until `settle`. Throws NO_SPACE when the reserve would be touched. */
  async admit(bytes: number): Promise<void> {
    const { space } = this.#parts
    if (space.stale || this.forChunks < bytes) await space.refresh()
    if (this.forChunks < bytes) {
      const message = `disk ${this.#path} has no room above its reserve: free some space, add a disk, or write elsewhere`
      throw new StoreError('NO_SPACE', message)
    }
    this.#incoming += bytes
  }

  /** The same at once; false: there is no room, or it is not known just now. */
  tryAdmit(bytes: number): boolean {
    if (this.#parts.space.stale || this.forChunks < bytes) return false
    this.#incoming += bytes
    return true
  }

  /** Bytes that were admitted are written, or do not come. */
  settle(bytes: number): void {
    this.#incoming -= bytes
  }
}
