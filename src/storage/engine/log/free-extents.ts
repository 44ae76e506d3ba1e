/**
 * A disk's free extent files. They are reused, and a new file is created if none fits. ExtentTable serialises the
 * calls.
 *
 * A reused file gets a new sequence number and nonce, and its header is durable before the first group (docs/RULES.md,
 * rules 5 and 7). A free file's number differs from the one in its header. Otherwise an index rebuild would read it as
 * part of the log and resurrect chunks whose tombstones are gone.
 */

import { encodeExtentHeader } from '../../../core/chunk/extent-header.ts'
import { type ExtentSizes, idleUsedPart, nextExtentBytes } from '../../../core/chunk/extent-size.ts'
import { sectorBytes } from '../../../core/chunk/position.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import { ioErrorClass } from '../../../core/health/disk.ts'
import { StoreError } from '../../../model/errors.ts'
import type { Entropy } from '../../../ports/entropy.ts'
import type { ExtentFile, ExtentFiles } from '../../../ports/extents.ts'
import type { FilesystemSpace } from '../space/filesystem-space.ts'

/** Free files kept on an idle disk. Others are removed. */
const freeWhenIdle = 2
/**
 * Free files kept on a busy disk: overwriting takes half the time of writing new space. They are also limited to
 * `freePart` of the filesystem's free bytes, which other programs may need.
 */
const freeInUse = 8
const freePart = 1 / 16
/** Size of an extent for tombstones only, taken from the reserve of a full disk. */
const urgentBytes = 1024 * 1024

/** What an extent is made for: new chunks, compaction, or tombstones (`note`). */
export type Purpose = 'chunk' | 'move' | 'note'

/** Fraction of the reserve that each purpose leaves untouched. Moves leave enough for the index and tombstones. */
export const keptOfReserve: Readonly<Record<Purpose, number>> = { chunk: 1, move: 1 / 4, note: 0 }

export interface ExtentOptions extends ExtentSizes {
  readonly reserveBytes: number
  readonly diskId: Uint8Array
}

export class FreeExtents {
  readonly #files: ExtentFiles
  readonly #options: ExtentOptions
  readonly #space: FilesystemSpace
  readonly #entropy: Entropy
  readonly #sum: Sum
  readonly #headerSector: Uint8Array
  #free: { number: number; size: number }[] = []
  #nextSequence = 1
  #refused = false
  #usedBytes = 0
  #makingBytes = 0

  constructor(files: ExtentFiles, options: ExtentOptions, space: FilesystemSpace, entropy: Entropy, sum: Sum) {
    this.#files = files
    this.#options = options
    this.#space = space
    this.#entropy = entropy
    this.#sum = sum
    this.#headerSector = files.arena(sectorBytes)
  }

  get bytes(): number {
    return this.#free.reduce((sum, { size }) => sum + size, 0)
  }

  /** Size of the file that `make` is working on. It is neither in the free list nor an extent yet. */
  get makingBytes(): number {
    return this.#makingBytes
  }

  /** The smallest file worth preparing as the next extent. While extents grow, every free file is below their size. */
  get aheadBytesMin(): number {
    const size = nextExtentBytes(this.#options, this.#usedBytes)
    return size < this.#options.extentBytes ? size / 2 : size
  }

  /** Counts use of the disk, which makes new extents larger. */
  addUse(bytes: number): void {
    this.#usedBytes += bytes
  }

  /** True while the filesystem refuses new files despite free bytes: it is out of inodes or quota. */
  get isRefused(): boolean {
    return this.#refused
  }

  /** True if another extent fits without using the reserve. */
  get hasRoom(): boolean {
    const { extentBytes } = this.#options
    const room = Math.min(this.#roomFor('chunk'), this.#space.writableBytes)
    return room >= extentBytes || this.#free.some(({ size }) => size >= extentBytes)
  }

  /** Extents for new chunks also leave the room for backups, which cannot use preallocated space. */
  #roomFor(purpose: Purpose): number {
    const { freeBytes, backupRoomBytes } = this.#space
    return freeBytes - this.#options.reserveBytes * keptOfReserve[purpose] - (purpose === 'chunk' ? backupRoomBytes : 0)
  }

  get hasSpare(): boolean {
    return this.#free.length > (this.#isShort ? 0 : freeWhenIdle)
  }

  /** True if most of the reserve is in free files, where the index and backups cannot use it. */
  get #isShort(): boolean {
    const { freeBytes, backupRoomBytes } = this.#space
    const { reserveBytes } = this.#options
    return freeBytes - backupRoomBytes < reserveBytes / 2 && freeBytes + this.bytes > reserveBytes
  }

  /** Prevents reuse of sequence numbers up to `sequence`. */
  reserve(sequence: number): void {
    this.#nextSequence = Math.max(this.#nextSequence, sequence + 1)
  }

  add(number: number, size: number): void {
    this.#free.push({ number, size })
    this.reserve(number)
  }

  /**
   * Frees a file for reuse. An `unfit` file (with holes, or unopenable) is removed instead. So is one truncated inside
   * a sector, because O_DIRECT could not write its last header.
   */
  async release(number: number, size: number, unfit: boolean): Promise<void> {
    if (unfit || size % sectorBytes !== 0) {
      await this.#files.remove(number)
      await this.#space.refresh().catch(() => undefined)
      return
    }
    const free = this.#nextSequence++
    await this.#files.rename(number, free)
    this.#free.push({ number: free, size })
  }

  /** Makes an extent with space for `needed` bytes and a durable header, or rejects with NO_SPACE. */
  async make(needed: number, purpose: Purpose): Promise<{ sequence: number; size: number }> {
    try {
      return await this.#make(needed, purpose)
    } finally {
      this.#makingBytes = 0
    }
  }

  async #make(needed: number, purpose: Purpose): Promise<{ sequence: number; size: number }> {
    const sequence = this.#nextSequence++
    const free = await this.#pick(needed)
    if (free !== undefined) {
      try {
        await this.#files.rename(free.number, sequence)
        await this.#writeHeader(await this.#files.open(sequence), sequence, free.size)
      } catch (error) {
        await this.#rollBack([sequence, free.number])
        throw error
      }
      return { sequence, size: free.size }
    }
    const size = await this.#sizeOfNew(needed, purpose)
    this.#makingBytes = size
    try {
      await this.#writeHeader(await this.#files.create(sequence, size), sequence, size)
      this.#refused = false
      await this.#space.refresh().catch(() => undefined)
    } catch (error) {
      await this.#rollBack([sequence])
      await this.#space.refresh().catch(() => undefined)
      const keptBytes = this.#options.reserveBytes * keptOfReserve.move
      this.#refused = ioErrorClass(error) === 'full' && this.#space.writableBytes >= size + keptBytes
      throw error
    }
    return { sequence, size }
  }

  /** Takes a free file of at least `needed` bytes off the list, skipping files that were removed externally. */
  async #pick(needed: number): Promise<{ number: number; size: number } | undefined> {
    for (;;) {
      const index = this.#free.findIndex((free) => free.size >= needed)
      const [free] = index < 0 ? [] : this.#free.splice(index, 1)
      this.#makingBytes = free?.size ?? 0
      if (free === undefined || (await this.#files.sizeOf(free.number)) !== undefined) return free
    }
  }

  /**
   * Returns a file to the free list after a failed operation, under the first of `names` that exists. Without
   * preallocation, the next attempt then reuses this file and does not create another.
   */
  async #rollBack(names: readonly number[]): Promise<void> {
    for (const number of names) {
      const size = await this.#files.sizeOf(number).catch(() => undefined)
      if (size === undefined) continue
      this.#free.push({ number, size })
      return
    }
  }

  async #sizeOfNew(needed: number, purpose: Purpose): Promise<number> {
    if (this.#space.stale) await this.#space.refresh()
    const { reserveBytes } = this.#options
    const extentBytes = nextExtentBytes(this.#options, this.#usedBytes)
    const room = this.#roomFor(purpose)
    const tight = purpose === 'note' && room - reserveBytes < extentBytes
    const wanted = tight ? Math.min(urgentBytes, extentBytes) : extentBytes
    const most = purpose === 'note' ? this.#space.writableBytes : Math.min(room, this.#space.writableBytes)
    const size = Math.floor(Math.min(Math.max(wanted, needed), most) / sectorBytes) * sectorBytes
    if (size >= needed) return size
    throw new StoreError('NO_SPACE', 'no room for another extent above the reserve: free some space or add a disk')
  }

  async #writeHeader(file: ExtentFile, sequence: number, size: number): Promise<void> {
    const nonce = this.#entropy.bytes(16)
    const sector = this.#headerSector
    encodeExtentHeader({ sequence, size, diskId: this.#options.diskId, nonce }, sector, this.#sum)
    try {
      await file.write(sector, size - sectorBytes)
      await file.write(sector, 0)
      await file.sync()
    } finally {
      await file.close()
    }
  }

  /** Trims the free list of a busy disk. If space is low, the index needs it, so no file is kept. */
  trimInUse(): Promise<void> {
    const isLow = this.#space.freeBytes < this.#options.reserveBytes * keptOfReserve.move
    return this.#trim(isLow ? 0 : freeInUse)
  }

  trimIdle(): Promise<void> {
    return this.#trim(freeWhenIdle)
  }

  /** Removes all free files, and makes the next extents small. */
  shrink(liveBytes: number): Promise<void> {
    this.#usedBytes = liveBytes * idleUsedPart
    return this.#trim(0)
  }

  async #trim(most: number): Promise<void> {
    const affordable = Math.floor((this.#space.freeBytes * freePart) / this.#options.extentBytes)
    const kept = this.#isShort ? 0 : Math.min(most, Math.max(freeWhenIdle, affordable))
    while (this.#free.length > kept) {
      const first = this.#free.shift()
      if (first === undefined) return
      try {
        await this.#files.remove(first.number)
      } catch (error) {
        // The file may be gone despite the error, so list it again only if it exists.
        await this.#rollBack([first.number])
        throw error
      }
    }
    await this.#space.refresh()
  }
}
