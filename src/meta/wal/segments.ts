/**
 * Manages the Raft log's numbered segment files: the live ones, followed by spares.
 *
 * Growing a file costs a filesystem journal commit per sync; overwriting does not. So the next segment is prepared in
 * the background, new files are filled with zeros, and compacted segments are recycled. Sizes double from a small first
 * segment, so that a small cluster uses little space.
 *
 * Invariants: numbers only rise. A file gets a new header and nonce before its first frame. Segments are released
 * lowest first and only without readers, so there is never a gap.
 */

import { isStoreError, StoreError } from '../../model/errors.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { ExtentFile, ExtentFiles } from '../../ports/extents.ts'
import {
  nonceBytes,
  putSegmentHeader,
  readSegmentHeader,
  sectorBytes,
  segmentBytesOf,
  segmentHeaderBytes,
} from './frames.ts'

export interface SegmentSizes {
  /** Bytes of the first segment; each next one has twice as many, up to `max`. */
  readonly first: number
  readonly max: number
}

const MiB = 1024 * 1024
export const defaultSegmentSizes: SegmentSizes = { first: MiB, max: 16 * MiB }

/** Limit on spare files, not counting the next segment. */
const sparesMax = 4
/** Segment size on a full filesystem: enough to log deletes for a while. */
const smallBytes = 64 * 1024
const fillBytes = 256 * 1024

export interface Segment {
  readonly number: number
  readonly file: ExtentFile
  /** Seed of its frame checksums. */
  readonly seed: number
}

interface Live extends Segment {
  readers: number
  /** Called when the last reader is done. */
  unread: () => void
}

/** A file found at open. `seed` is undefined if it has no header for its number. */
export interface FoundSegment {
  readonly number: number
  readonly file: ExtentFile
  readonly seed: number | undefined
  /** Bytes by which the file is shorter than its header says. */
  readonly missing: number
}

export class Segments {
  readonly #files: ExtentFiles
  readonly #entropy: Entropy
  readonly #sizes: SegmentSizes
  readonly #header: Uint8Array
  readonly #live = new Map<number, Live>()
  /** Numbers of the spare files, which have no valid header yet, in order. */
  readonly #spares: number[] = []
  #next: Promise<Segment | undefined> = Promise.resolve(undefined)
  /** Serializes file operations. */
  #work: Promise<unknown> = Promise.resolve()
  /** Number of the active segment, and the highest number of any file. */
  #active = 0
  #highest = 0

  constructor(files: ExtentFiles, entropy: Entropy, sizes: SegmentSizes) {
    this.#files = files
    this.#entropy = entropy
    this.#sizes = sizes
    this.#header = files.arena(segmentHeaderBytes)
  }

  get liveBytes(): number {
    let bytes = 0
    for (const { file } of this.#live.values()) bytes += file.size
    return bytes
  }

  arena(bytes: number): Uint8Array {
    return this.#files.arena(bytes)
  }

  /** Opens all files, in order. Pass the result to `settle`. */
  async find(): Promise<FoundSegment[]> {
    const out: FoundSegment[] = []
    for (const number of await this.#files.list()) {
      const file = await this.#files.open(number, true)
      const head = new Uint8Array(segmentHeaderBytes)
      const bytes = head.subarray(0, await file.read(head, 0))
      const missing = Math.max(0, segmentBytesOf(bytes, number) - file.size)
      out.push({ number, file, seed: readSegmentHeader(bytes, number), missing })
    }
    return out
  }

  /** Adopts the first `live` files and makes the rest spares. First erases headers left by an interrupted roll. */
  async settle(found: readonly FoundSegment[], live: number): Promise<void> {
    for (const [position, { number, file, seed }] of found.entries()) {
      if (position < live && seed !== undefined) {
        this.#adopt({ number, file, seed })
        continue
      }
      if (seed !== undefined) {
        this.#header.fill(0)
        await writeThrough(file, this.#header, 0)
      }
      await file.close()
      if (number === this.#highest + 1) this.#addSpare(number)
      else await this.#files.remove(number)
    }
    this.prepare()
  }

  /** Zeroes the sectors at `offsets` and syncs the file. */
  async erase({ file }: Pick<Segment, 'file'>, offsets: readonly number[]): Promise<void> {
    const zeros = this.#header.fill(0).subarray(0, sectorBytes)
    for (const offset of offsets) await file.write(zeros, offset)
    await file.sync()
  }

  #adopt(segment: Segment): Segment {
    this.#live.set(segment.number, { ...segment, readers: 0, unread: () => undefined })
    this.#active = segment.number
    this.#highest = Math.max(this.#highest, segment.number)
    return segment
  }

  #addSpare(number: number): void {
    this.#spares.push(number)
    this.#highest = number
  }

  async upgradeNames(): Promise<void> {
    await this.#exclusive(async () => this.#files.upgradeNames?.())
  }

  async clear(): Promise<void> {
    for (const number of await this.#files.list()) await this.#files.remove(number)
  }

  /** Activates the next segment, with room for `bytes` of frames. */
  async next(bytes: number): Promise<Segment> {
    const number = this.#active + 1
    let segment = await this.#next
    this.#next = Promise.resolve(undefined)
    if (segment !== undefined && segment.file.size < segmentHeaderBytes + bytes) {
      await segment.file.close()
      segment = undefined
    }
    segment ??= await this.#exclusive(() => this.#makeNow(number, segmentHeaderBytes + bytes))
    this.#adopt(segment)
    this.prepare()
    return segment
  }

  /** Makes the next segment in the background, unless it is there. */
  prepare(): void {
    const before = this.#next
    this.#next = this.#exclusive(async () => {
      const there = await before
      if (there !== undefined) return there
      try {
        return await this.#make(this.#active + 1, 0)
      } catch (error) {
        // Not needed yet. `next` retries, and fails the write if there is still no space.
        if (isStoreError(error) && error.code === 'NO_SPACE') return undefined
        throw error
      }
    })
    this.#next.catch(() => undefined)
  }

  #exclusive<T>(task: () => Promise<T>): Promise<T> {
    const run = this.#work.then(task)
    this.#work = run.catch(() => undefined)
    return run
  }

  #sizeOf(number: number): number {
    return Math.min(this.#sizes.max, this.#sizes.first * 2 ** Math.min(number - 1, 30))
  }

  /** Creates a segment that a write is waiting for. On a full filesystem, falls back to a small one. */
  async #makeNow(number: number, bytesMin: number): Promise<Segment> {
    try {
      return await this.#make(number, bytesMin)
    } catch (error) {
      if (!isStoreError(error) || error.code !== 'NO_SPACE') throw error
      return await this.#make(number, bytesMin, smallBytes)
    }
  }

  /** Gives file `number` a new header. Reuses a spare file if it is large enough. */
  async #make(number: number, bytesMin: number, usual = this.#sizeOf(number)): Promise<Segment> {
    if (this.#spares[0] === number) this.#spares.shift()
    const unit = Math.min(usual, fillBytes)
    const size = bytesMin <= usual ? usual : Math.ceil(bytesMin / unit) * unit
    const there = await this.#files.sizeOf(number)
    if (there !== undefined && there < size) await this.#files.remove(number)
    if (there === undefined || there < size) await this.#create(number, size)
    this.#highest = Math.max(this.#highest, number)
    const file = await this.#files.open(number, true)
    const nonce = this.#entropy.bytes(nonceBytes)
    putSegmentHeader(this.#header, number, nonce, file.size)
    await writeThrough(file, this.#header, 0)
    const seed = readSegmentHeader(this.#header, number)
    if (seed === undefined) throw new StoreError('INTERNAL', `make raft log segment ${number}: its header is not one`)
    return { number, file, seed }
  }

  async #create(number: number, size: number): Promise<void> {
    const file = await this.#files.create(number, size)
    try {
      const zeros = this.#files.arena(Math.min(size, fillBytes))
      for (let at = 0; at < size; at += zeros.length) {
        await file.write(zeros.subarray(0, Math.min(zeros.length, size - at)), at)
      }
      await file.sync()
    } catch (error) {
      // Without preallocation, the partial file has used up the last free space, which the state needs more.
      await this.#files.remove(number)
      throw error
    } finally {
      await file.close()
    }
  }

  /** Reads from a live segment. Resolves to the bytes read, or 0 if the segment was released. */
  async read(number: number, into: Uint8Array, offset: number): Promise<number> {
    const live = this.#live.get(number)
    if (live === undefined) return 0
    live.readers++
    try {
      return await live.file.read(into, offset)
    } finally {
      live.readers--
      if (live.readers === 0) live.unread()
    }
  }

  /** Releases all segments below `number`. */
  release(number: number): Promise<void> {
    const gone = [...this.#live.values()].filter((live) => live.number < number)
    for (const live of gone) this.#live.delete(live.number)
    if (gone.length === 0) return Promise.resolve()
    return this.#exclusive(async () => {
      for (const live of gone) await this.#recycle(live)
    }).then(() => this.prepare())
  }

  async #recycle(live: Live): Promise<void> {
    if (live.readers > 0) {
      await new Promise<void>((resolve) => {
        live.unread = resolve
      })
    }
    await live.file.close()
    const number = this.#highest + 1
    const fits = live.file.size >= this.#sizeOf(number)
    if (!fits || this.#spares.length >= sparesMax) {
      await this.#files.remove(live.number)
      return
    }
    await this.#files.rename(live.number, number)
    this.#addSpare(number)
  }

  async close(): Promise<void> {
    await this.#work
    const next = await this.#next.catch(() => undefined)
    await next?.file.close()
    for (const { file } of this.#live.values()) await file.close()
    this.#live.clear()
  }
}

async function writeThrough(file: ExtentFile, bytes: Uint8Array, offset: number): Promise<void> {
  await file.write(bytes, offset)
  if (file.durable !== true) await file.sync()
}
