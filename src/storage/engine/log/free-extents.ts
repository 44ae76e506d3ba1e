/**
 * The extent files of a disk that hold nothing: free ones are written again, and a new one is made when none of them fits.
 *
 * Rules (docs/RULES.md, rules 5 and 7): a file goes back into use under a new sequence number with a new nonce, its header durable
 * before the first group. A free file has a number that its header does not name: a rebuild of the index would take what is in it for a
 * part of the log otherwise, and bring back chunks whose deletes are gone.
 * One change at a time: the table of extents (extent-table.ts) sees to that.
 */

import { encodeExtentHeader } from '../../../core/chunk/extent-header.ts'
import { sectorBytes } from '../../../core/chunk/position.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import { ioErrorClass } from '../../../core/health/disk.ts'
import { StoreError } from '../../../model/errors.ts'
import type { Entropy } from '../../../ports/entropy.ts'
import type { ExtentFile, ExtentFiles } from '../../../ports/extents.ts'
import type { Space } from '../space/filesystem-space.ts'

/** Free files kept for the next extents at rest; more give their space back to the filesystem. */
const freeAtRest = 2
/**
 * Free files kept while the disk is in use: writing where something was written before takes half the time of new space. No
 * more than a part of the filesystem's free bytes, because others may want them.
 */
const freeInUse = 8
const freePart = 1 / 16
/** Size of an extent made for deletes and quarantines alone, out of the reserve of a full disk. */
const urgentBytes = 1024 * 1024

/** What an extent is made for: new chunks, chunks that are moved to free others, or notes (deletes, quarantines). */
export type Purpose = 'chunk' | 'move' | 'note'

/** Part of the reserve that is left alone. Moves leave enough for the index and for notes. */
export const keptOfReserve: Readonly<Record<Purpose, number>> = { chunk: 1, move: 1 / 4, note: 0 }

export interface ExtentOptions {
  readonly extentBytes: number
  readonly reserveBytes: number
  readonly diskId: Uint8Array
}

export class FreeExtents {
  readonly #files: ExtentFiles
  readonly #options: ExtentOptions
  readonly #space: Space
  readonly #entropy: Entropy
  readonly #sum: Sum
  readonly #headerSector: Uint8Array
  #free: { number: number; size: number }[] = []
  #nextSequence = 1
  #refused = false

  constructor(files: ExtentFiles, options: ExtentOptions, space: Space, entropy: Entropy, sum: Sum) {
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

  /** The filesystem took no further file although it has bytes free: its inodes or a quota are used up. Until it takes one. */
  get isRefused(): boolean {
    return this.#refused
  }

  /** True while another extent takes nothing of the reserve. */
  get hasRoom(): boolean {
    const { extentBytes, reserveBytes } = this.#options
    const room = Math.min(this.#space.freeBytes - reserveBytes, this.#space.writableBytes)
    return room >= extentBytes || this.#free.some(({ size }) => size >= extentBytes)
  }

  /** True when more are kept than a disk at rest needs. */
  get hasSpare(): boolean {
    return this.#free.length > freeAtRest
  }

  /** Never gives out a sequence number up to `sequence` again. */
  reserve(sequence: number): void {
    this.#nextSequence = Math.max(this.#nextSequence, sequence + 1)
  }

  /** The file is free under this number. */
  add(number: number, size: number): void {
    this.#free.push({ number, size })
    this.reserve(number)
  }

  /**
   * Makes a file free. One that is unfit goes: it has holes, whose space may not be there when it is written again, or does not open. So
   * does one that was cut off inside a sector: the copy of its header would end there, which O_DIRECT refuses.
   */
  async release(number: number, size: number, unfit: boolean): Promise<void> {
    if (unfit || size % sectorBytes !== 0) {
      await this.#files.remove(number)
      return
    }
    const free = this.#nextSequence++
    await this.#files.rename(number, free)
    this.#free.push({ number: free, size })
  }

  /** An extent with room for `needed` bytes, its header on the disk. Rejects with NO_SPACE when it may not have them. */
  async make(needed: number, purpose: Purpose): Promise<{ sequence: number; size: number }> {
    const sequence = this.#nextSequence++
    const free = await this.#pick(needed)
    if (free !== undefined) {
      try {
        await this.#files.rename(free.number, sequence)
        await this.#writeHeader(await this.#files.open(sequence), sequence, free.size)
      } catch (error) {
        await this.#takeBack([sequence, free.number])
        throw error
      }
      return { sequence, size: free.size }
    }
    const size = await this.#sizeOfNew(needed, purpose)
    try {
      await this.#writeHeader(await this.#files.create(sequence, size), sequence, size)
      this.#refused = false
      await this.#space.refresh().catch(() => undefined)
    } catch (error) {
      await this.#takeBack([sequence])
      await this.#space.refresh().catch(() => undefined)
      const keptBytes = this.#options.reserveBytes * keptOfReserve.move
      this.#refused = ioErrorClass(error) === 'full' && this.#space.writableBytes >= size + keptBytes
      throw error
    }
    return { sequence, size }
  }

  /** A free file with room for `needed` bytes, which is out of the list then. What somebody removed is passed over. */
  async #pick(needed: number): Promise<{ number: number; size: number } | undefined> {
    for (;;) {
      const index = this.#free.findIndex((free) => free.size >= needed)
      const [free] = index < 0 ? [] : this.#free.splice(index, 1)
      if (free === undefined || (await this.#files.sizeOf(free.number)) !== undefined) return free
    }
  }

  /**
   * A file did not become an extent, for want of a descriptor or of room: it is free, under the first of the names that it
   * has. Where files are not preallocated the next try takes this file, not one more.
   */
  async #takeBack(names: readonly number[]): Promise<void> {
    for (const number of names) {
      const size = await this.#files.sizeOf(number).catch(() => undefined)
      if (size === undefined) continue
      this.#free.push({ number, size })
      return
    }
  }

  async #sizeOfNew(needed: number, purpose: Purpose): Promise<number> {
    if (this.#space.stale) await this.#space.refresh()
    const { extentBytes, reserveBytes } = this.#options
    const room = this.#space.freeBytes - reserveBytes * keptOfReserve[purpose]
    const tight = purpose === 'note' && room - reserveBytes < extentBytes
    const wanted = tight ? Math.min(urgentBytes, extentBytes) : extentBytes
    const most = Math.min(room, this.#space.writableBytes)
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

  /** While the disk is in use. Where space is short the index needs it more. */
  trimInUse(): Promise<void> {
    const isShort = this.#space.freeBytes < this.#options.reserveBytes * keptOfReserve.move
    return this.#trim(isShort ? 0 : freeInUse)
  }

  /** Gives back what is free beyond what is kept for the next extents. */
  trimAtRest(): Promise<void> {
    return this.#trim(freeAtRest)
  }

  async #trim(most: number): Promise<void> {
    const affordable = Math.floor((this.#space.freeBytes * freePart) / this.#options.extentBytes)
    const kept = Math.min(most, Math.max(freeAtRest, affordable))
    while (this.#free.length > kept) {
      const first = this.#free.shift()
      if (first === undefined) return
      try {
        await this.#files.remove(first.number)
      } catch (error) {
        // It may be gone all the same, and a file that is not there must not be the next extent.
        await this.#takeBack([first.number])
        throw error
      }
    }
    await this.#space.refresh()
  }
}
