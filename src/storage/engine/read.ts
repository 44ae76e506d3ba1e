/**
 * One chunk on its way out, in pieces, of which as many are read at once as the caller has room for.
 *
 * Much of a chunk that nobody has asked for lately is read past the page cache: a repair or a pass over all objects then pushes nothing out of it,
 * and pays neither for its pages nor for the copy out of them. All of such a chunk is one piece, which costs disk and processor least. Not so on a slow
 * disk, where others would wait long behind it, nor for a client on an idle one, whose first bytes would come much later. What is wrong with a whole chunk
 * is found out by reading it again in frames, so that the good ones before a bad one are given.
 *
 * A repair gets one frame after the other from a slow disk: all copies under way then move on, and none is given up for its silence.
 *
 * Other pieces have limits.frameBytes, and are not read in order. A system that sees a file read in order reads ahead in it, up to 8 MiB on some machines; behind a
 * chunk lies another one, which was most likely asked of another node. Reads in order were measured to cost 2.4 bytes from the
 * disk for each that was wanted, and to take a third longer.
 *
 * Every block is checked against the sums before it is given. A piece that does not match ends the read with CORRUPT, and
 * `onBad` has dealt with the replica by then. The reader holds its extent until it is closed, so that the bytes under it
 * are not recycled.
 */

import type { Semaphore } from '../../base/async/semaphore.ts'
import type { ChunkRecord } from '../../core/chunk/index-record.ts'
import { alignUp } from '../../core/chunk/position.ts'
import { firstBadBlock, type Sum } from '../../core/chunk/sums.ts'
import { ioErrorClass } from '../../core/health/disk.ts'
import { StoreError } from '../../model/errors.ts'
import { type ChunkId, formatChunkId } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ChunkReader } from '../types.ts'
import type { HeldExtent } from './log/extent-table.ts'
import type { DiskGate } from './types.ts'

/** The blocks that cover `length` bytes from `offset` (0: to the end). Throws INVALID_ARGUMENT for a range outside. */
export function blockRange(id: ChunkId, size: number, offset: number, length: number): { start: number; end: number } {
  const stop = length === 0 ? size : offset + length
  const valid = Number.isSafeInteger(offset) && Number.isSafeInteger(length) && offset >= 0 && length >= 0
  if (!valid || offset >= size || stop > size) {
    const message = `read chunk ${formatChunkId(id)}: bytes ${offset} to ${stop} are outside its ${size} bytes`
    throw new StoreError('INVALID_ARGUMENT', message)
  }
  const { blockBytes } = limits
  return {
    start: Math.floor(offset / blockBytes) * blockBytes,
    end: Math.min(Math.ceil(stop / blockBytes) * blockBytes, size),
  }
}

/** Reads from this size on go past the page cache when they are the first of their chunk. */
const coldBytesMin = 1024 * 1024
/** Of such chunks at least so many are remembered, and at most twice as many: more than a page cache holds. */
const rememberedMin = 32_768

/** Read in one piece. Less is not: memory for a piece is a power of two, and a huge page more. */
const wholeBytes = limits.chunkBytesDefault
/** A disk is slow that takes longer for so many bytes: others would wait behind them, and a client would have another disk read them too. */
const wholeMsMax = 400

/** Tells the first large read of a chunk from those that show it to be in demand. */
export class RecentReads {
  #newer = new Set<ChunkId>()
  #older = new Set<ChunkId>()
  #isQuick = false

  /** True when the last read that came from the disk for certain was, or the last one at all where none does. */
  get isQuick(): boolean {
    return this.#isQuick
  }

  /** Such a read took so long. */
  took(bytes: number, ms: number): void {
    if (bytes >= limits.frameBytes) this.#isQuick = ms <= (wholeMsMax * bytes) / wholeBytes
  }

  /** Notes a read of so many bytes. True when it is to go past the page cache. */
  isCold(id: ChunkId, bytes: number): boolean {
    if (bytes < coldBytesMin || this.#newer.has(id)) return false
    const isKnown = this.#older.has(id)
    if (this.#newer.size === rememberedMin) [this.#older, this.#newer] = [this.#newer, new Set()]
    this.#newer.add(id)
    return !isKnown
  }
}

export interface ReadParts {
  readonly sum: Sum
  readonly gate: DiskGate
  readonly clock: Clock
  readonly recent: RecentReads
  /** Bounds reads that run at once, so that they do not keep the log's writes waiting. */
  readonly permits: Semaphore
  /** The same for all but the first frame of a chunk: a short read does not wait behind long ones. A whole chunk takes two. */
  readonly bulk: Semaphore
  /** Memory that may hold anything. */
  readonly scratch: (bytes: number) => Uint8Array
  /** The same for reads past the page cache; undefined: none are made. */
  readonly directScratch?: ((bytes: number) => Uint8Array) | undefined
  /** Intact bytes came from the disk. */
  onRead(bytes: number): void
  /** Deals with a replica that is not intact; resolves when it is no longer served. */
  onBad(id: ChunkId, record: ChunkRecord, finding: string): Promise<unknown>
}

export class ExtentReader implements ChunkReader {
  readonly length: number
  readonly root: Uint8Array
  readonly blockSums: Uint8Array
  readonly offset: number
  readonly bytes: number
  readonly #id: ChunkId
  readonly #record: ChunkRecord
  readonly #held: HeldExtent
  readonly #parts: ReadParts
  readonly #end: number
  #at: number
  /** Read or being read, in order. */
  #pieces: Promise<Uint8Array | undefined>[] = []
  #reading = 0
  #closed = false

  constructor(
    id: ChunkId,
    record: ChunkRecord,
    range: { start: number; end: number },
    held: HeldExtent,
    parts: ReadParts,
  ) {
    this.length = record.length
    this.root = record.root
    this.blockSums = record.blockSums
    this.offset = range.start
    this.bytes = range.end - range.start
    this.#id = id
    this.#record = record
    this.#held = held
    this.#parts = parts
    this.#at = range.start
    this.#end = range.end
  }

  next(room: number = limits.frameBytes, unhurried = false): Promise<Uint8Array | undefined> {
    const { obstacle } = this.#parts.gate
    if (obstacle !== undefined) return Promise.reject(obstacle)
    if (this.#pieces.length === 0 && this.#isWhole(room, unhurried)) return this.#readWhole(room)
    return this.#nextFrame(unhurried && !this.#parts.recent.isQuick ? limits.frameBytes : room)
  }

  #isWhole(room: number, unhurried: boolean): boolean {
    const { directScratch, recent, permits } = this.#parts
    if (directScratch === undefined || this.#closed || Math.min(room, this.#end - this.#at) < wholeBytes) return false
    return recent.isQuick && (unhurried || !permits.isIdle)
  }

  async #readWhole(room: number): Promise<Uint8Array | undefined> {
    const piece = await this.#read(this.#at, this.#at + wholeBytes, true)
    if (piece === undefined) return this.#nextFrame(room)
    this.#at += wholeBytes
    return piece
  }

  #nextFrame(room: number): Promise<Uint8Array | undefined> {
    if (this.#pieces.length === 0) this.#start(room)
    return this.#pieces.shift() ?? Promise.resolve(undefined)
  }

  /** Starts the reads of the next `room` bytes: the first frame, then the others from the last one on. */
  #start(room: number): void {
    if (this.#closed) return
    const first = this.#at
    const count = Math.ceil(Math.min(this.#end - first, Math.max(room, 1)) / limits.frameBytes)
    if (count === 0) return
    this.#pieces[0] = this.#read(first, Math.min(first + limits.frameBytes, this.#end), false)
    for (let piece = count - 1; piece > 0; piece--) {
      const from = first + piece * limits.frameBytes
      const read = this.#read(from, Math.min(from + limits.frameBytes, this.#end), true)
      // It may fail with nobody waiting for it yet; who waits then sees the failure all the same.
      read.catch(() => undefined)
      this.#pieces[piece] = read
    }
    this.#at = Math.min(first + count * limits.frameBytes, this.#end)
  }

  /** Undefined: more than a frame, and not all of it is intact. */
  async #read(from: number, to: number, isBulk: boolean): Promise<Uint8Array | undefined> {
    this.#reading++
    const { clock, recent, directScratch } = this.#parts
    const isWhole = to - from > limits.frameBytes
    const releaseBulk = isBulk ? await this.#parts.bulk.acquire(isWhole ? 2 : 1) : undefined
    const release = this.#parts.permits.tryAcquire() ?? (await this.#parts.permits.acquire())
    try {
      // Its file may be closed by now.
      this.#parts.gate.check()
      if (this.#closed) throw new StoreError('CANCELLED', `read chunk ${formatChunkId(this.#id)}: nobody waits for it`)
      const { file } = this.#held
      const { payload } = this.#record.location
      const sectors = file.readDirect === undefined ? undefined : directScratch?.(alignUp(to - from))
      const into = sectors?.subarray(0, to - from) ?? this.#parts.scratch(to - from)
      const askedMs = clock.monotonicMs()
      let finding: string | undefined
      try {
        const read = await ((sectors && file.readDirect?.(sectors, payload + from, payload)) ??
          file.read(into, payload + from, payload))
        if (read < into.length) finding = `the extent ends ${into.length - read} bytes early`
      } catch (error) {
        finding = this.#unreadable(from, error)
      }
      if (sectors !== undefined || file.readDirect === undefined) recent.took(to - from, clock.monotonicMs() - askedMs)
      // Not within `try`: what fails here says nothing about the disk.
      finding ??= this.#mismatch(into, from)
      if (finding === undefined) {
        this.#parts.onRead(into.length)
        return into
      }
      if (isWhole) return undefined
      await this.#parts.onBad(this.#id, this.#record, finding)
      throw new StoreError('CORRUPT', `read chunk ${formatChunkId(this.#id)}: ${finding}; use another replica`)
    } finally {
      release()
      releaseBulk?.()
      this.#reading--
      if (this.#closed && this.#reading === 0) this.#held.release()
    }
  }

  #mismatch(bytes: Uint8Array, from: number): string | undefined {
    const bad = firstBadBlock(this.#parts.sum, bytes, from / limits.blockBytes, this.#record.blockSums)
    return bad === undefined ? undefined : `block ${bad} does not match its checksum`
  }

  /** What the error says about the replica. Throws when it says nothing. */
  #unreadable(from: number, error: unknown): string {
    // The process lacked something: that says nothing about what is on the disk.
    if (ioErrorClass(error) === 'other') {
      const message = `read chunk ${formatChunkId(this.#id)}: ${String(error)}; raise the limits of this process, or use another replica`
      throw new StoreError('OVERLOADED', message, { cause: error, details: { retryAfterMs: 1000 } })
    }
    return `bytes ${from} on cannot be read: ${error instanceof Error ? error.message : String(error)}`
  }

  close(): void {
    if (this.#closed) return
    this.#closed = true
    this.#pieces = []
    if (this.#reading === 0) this.#held.release()
  }
}

/** A small chunk out of the index: one piece, checked before the reader is made. */
export class InlineReader implements ChunkReader {
  readonly length: number
  readonly root: Uint8Array
  readonly blockSums: Uint8Array
  readonly offset = 0
  readonly bytes: number
  #content: Uint8Array | undefined

  constructor(record: ChunkRecord, content: Uint8Array) {
    this.length = record.length
    this.root = record.root
    this.blockSums = record.blockSums
    this.bytes = content.length
    this.#content = content
  }

  next(): Promise<Uint8Array | undefined> {
    const content = this.#content
    this.#content = undefined
    return Promise.resolve(content)
  }

  close(): void {
    this.#content = undefined
  }
}
