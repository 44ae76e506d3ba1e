/**
 * Reads one chunk in pieces, as many at once as the caller's budget allows.
 *
 * - A large read of a chunk not requested recently (a cold read) bypasses the page cache. Repair and full scans then
 *   evict nothing, and save the pages and a copy.
 * - A cold chunk is read in one piece, which is cheapest. Exceptions: on a slow disk others would wait too long, and on
 *   an idle disk a client's first bytes would come much later. A bad whole read is repeated in frames, so that the
 *   frames before the bad one are delivered.
 * - Repair reads shorter chunks in one piece too, and adjacent ones together, because each read costs a seek.
 * - Repair reads a slow disk frame by frame, so that all copies progress and none times out.
 * - Buffered frames are read out of order to avoid kernel readahead (up to 8 MiB) into the next chunk, which is most
 *   likely read from another node. In-order reads cost 2.4 disk bytes per wanted byte and took a third longer.
 * - Frames in the page cache are read only two at a time, so that they are verified and sent from the CPU cache.
 *
 * `next` verifies every block. A mismatch calls `onBad` and then fails with CORRUPT. The reader holds its extent until
 * closed, which prevents recycling.
 */

import type { Semaphore } from '../../base/async/semaphore.ts'
import type { ChunkRecord } from '../../core/chunk/index-record.ts'
import { type PageCheck, pagesMatch } from '../../core/volume/page-check.ts'
import { alignUp } from '../../core/chunk/position.ts'
import { firstBadBlock, type Sum } from '../../core/chunk/sums.ts'
import { errorWindowMs, ioErrorClass } from '../../core/health/disk.ts'
import { StoreError } from '../../model/errors.ts'
import { type ChunkId, formatChunkId } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ExtentLocation } from '../../ports/files.ts'
import type { ChunkReader } from '../types.ts'
import type { HeldExtent } from './log/extent-table.ts'
import { MergedReads, type Span } from './merged-reads.ts'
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

/** Minimum size of a cold read. */
const coldBytesMin = 1024 * 1024
/** Recently read chunks are remembered, between this many and twice as many: more than a page cache holds. */
const rememberedMin = 32_768

/** Size of a one-piece read. A client's smaller reads use frames: a piece's memory is a power of two plus a huge page. */
const wholeBytes = limits.chunkBytesDefault
/** A disk is slow if `wholeBytes` takes longer. Others would queue behind such a read, and a client would hedge. */
const wholeMsMax = 400

/** Distinguishes the first large read of a chunk from repeated ones. */
export class RecentReads {
  #newer = new Set<ChunkId>()
  #older = new Set<ChunkId>()
  #isFast = false

  /** True if the last direct read was fast, or the last read of any kind where direct reads are unsupported. */
  get isFast(): boolean {
    return this.#isFast
  }

  took(bytes: number, ms: number): void {
    if (bytes >= limits.frameBytes) this.#isFast = ms <= (wholeMsMax * bytes) / wholeBytes
  }

  /** Records a read. Returns true if it should bypass the page cache. */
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
  /** Limits concurrent reads, so that they do not delay log writes. */
  readonly permits: Semaphore
  /** Limits reads after a chunk's first frame, so that short reads do not queue. A whole chunk takes two. */
  readonly bulk: Semaphore
  readonly merged: MergedReads
  /** Uninitialised memory. */
  readonly scratch: (bytes: number) => Uint8Array
  /** The same for direct reads; undefined disables them. */
  readonly directScratch?: ((bytes: number) => Uint8Array) | undefined
  /** Reports bytes read from disk. */
  onRead(bytes: number): void
  /** Handles a corrupt replica. Resolves when it is no longer served. */
  onBad(id: ChunkId, record: ChunkRecord, finding: string): Promise<unknown>
}

/** The merged reads of one disk. Large ones bypass the page cache, and tell whether the disk is fast. */
export function mergedReadsOf(parts: Omit<ReadParts, 'merged' | 'sum' | 'onRead' | 'onBad'>): MergedReads {
  const { gate, clock, recent, permits, bulk, scratch, directScratch } = parts
  let pausedUntilMs = 0
  const read = async ({ file, from, to }: Span): Promise<Uint8Array> => {
    const release = await permits.acquire()
    try {
      gate.check()
      const bytes = to - from
      const sectors =
        bytes < coldBytesMin || file.readDirect === undefined ? undefined : directScratch?.(alignUp(bytes))
      const into = sectors ?? scratch(bytes)
      const askedMs = clock.monotonicMs()
      const mark = gate.work.mark(askedMs)
      const count = await ((sectors && file.readDirect?.(into, from)) ?? file.read(into, from))
      if (sectors !== undefined || file.readDirect === undefined)
        recent.took(bytes, clock.monotonicMs() - askedMs - gate.work.since(mark))
      return into.subarray(0, Math.min(count, bytes))
    } catch (error) {
      // Each merged read across one bad sector would count as another bad location.
      pausedUntilMs = clock.monotonicMs() + errorWindowMs
      throw error
    } finally {
      release()
    }
  }
  const bytesMax = (): number => {
    if (clock.monotonicMs() < pausedUntilMs) return 0
    return recent.isFast ? limits.chunkBytesMax : wholeBytes / 2
  }
  return new MergedReads({ bulk, read, bytesMax })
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
    if (unhurried && this.#mayMerge(room)) return this.#readMerged()
    if (this.#pieces.length === 0 && this.#isWhole(room, unhurried)) return this.#readWhole(room)
    return this.#nextFrame(unhurried && !this.#parts.recent.isFast ? limits.frameBytes : room)
  }

  locate(): Omit<ExtentLocation, 'diskId'> {
    const { extent, payload } = this.#record.location
    this.#parts.onRead(this.bytes)
    this.#parts.gate.work.readByOther(this.bytes, this.#parts.clock.monotonicMs())
    return { extent, offset: payload + this.offset, cold: this.#parts.directScratch !== undefined }
  }

  async readExact(offset: number, length: number, check: PageCheck): Promise<Uint8Array | undefined> {
    const bytes = await this.#read(offset, offset + length, false, false)
    // After a lost write, this place may hold the bytes of another user's chunk.
    return bytes !== undefined && pagesMatch(this.#parts.sum, bytes, check) ? bytes : undefined
  }

  #mayMerge(room: number): boolean {
    const { bytes } = this
    if (this.#closed || this.#at > 0 || room < bytes || bytes <= limits.blockBytes) return false
    // A chunk that is too short to be cold cannot tell whether the disk is fast.
    return bytes < coldBytesMin || (bytes < wholeBytes && this.#parts.recent.isFast)
  }

  async #readMerged(): Promise<Uint8Array | undefined> {
    const from = this.#record.location.payload
    this.#reading++
    const span = { file: this.#held.file, from, to: from + this.bytes }
    const piece = await this.#parts.merged.read(span).finally(() => this.#readEnded())
    if (piece === undefined || this.#mismatch(piece, 0) !== undefined) return this.#nextFrame(this.bytes)
    this.#parts.onRead(piece.length)
    this.#at = this.#end
    return piece
  }

  #isWhole(room: number, unhurried: boolean): boolean {
    const { directScratch, recent, permits } = this.#parts
    const bytes = Math.min(wholeBytes, this.#end - this.#at)
    if (this.#closed || room < bytes || bytes <= limits.frameBytes) return false
    if (directScratch === undefined || (bytes < wholeBytes && !unhurried)) return false
    return recent.isFast && (unhurried || !permits.isIdle)
  }

  async #readWhole(room: number): Promise<Uint8Array | undefined> {
    const piece = await this.#read(this.#at, Math.min(this.#end, this.#at + wholeBytes), true)
    if (piece === undefined) return this.#nextFrame(room)
    this.#at += piece.length
    return piece
  }

  #nextFrame(room: number): Promise<Uint8Array | undefined> {
    if (this.#pieces.length === 0) this.#start(room)
    return this.#pieces.shift() ?? Promise.resolve(undefined)
  }

  /** Starts reading the next `room` bytes: the first frame, then the rest, in reverse order if the kernel could read ahead. */
  #start(room: number): void {
    if (this.#closed) return
    const first = this.#at
    if (first === this.#end) return
    const { file } = this.#held
    const firstEnd = Math.min(first + limits.frameBytes, this.#end)
    const isDirect = this.#parts.directScratch !== undefined && file.readDirect !== undefined
    const bytes = Math.min(this.#end - first, Math.max(room, 1))
    const count = Math.ceil(bytes / limits.frameBytes)
    this.#pieces[0] = this.#read(first, firstEnd, false)
    for (let started = 1; started < count; started++) {
      const piece = isDirect ? started : count - started
      const from = first + piece * limits.frameBytes
      const read = this.#read(from, Math.min(from + limits.frameBytes, this.#end), true)
      // Avoids an unhandled rejection. A later `await` still sees the failure.
      read.catch(() => undefined)
      this.#pieces[piece] = read
    }
    this.#at = Math.min(first + count * limits.frameBytes, this.#end)
  }

  /** Returns undefined if a whole-chunk read is not intact. */
  async #read(from: number, to: number, isBulk: boolean, verifies = true): Promise<Uint8Array | undefined> {
    this.#reading++
    const { clock, recent, directScratch } = this.#parts
    const isWhole = to - from > limits.frameBytes
    const releaseBulk = isBulk ? await this.#parts.bulk.acquire(isWhole ? 2 : 1) : undefined
    const release = this.#parts.permits.tryAcquire() ?? (await this.#parts.permits.acquire())
    try {
      // Its file may be closed by now.
      this.#parts.gate.check()
      if (this.#closed)
        throw new StoreError('CANCELLED', `read chunk ${formatChunkId(this.#id)}: the reader was closed`)
      const { file } = this.#held
      const { payload } = this.#record.location
      const sectors = file.readDirect === undefined ? undefined : directScratch?.(alignUp(to - from))
      const into = sectors?.subarray(0, to - from) ?? this.#parts.scratch(to - from)
      const askedMs = clock.monotonicMs()
      const { work } = this.#parts.gate
      const mark = work.mark(askedMs)
      let finding: string | undefined
      try {
        const read = await ((sectors && file.readDirect?.(sectors, payload + from, payload)) ??
          file.read(into, payload + from, payload))
        if (read < into.length) finding = `the extent ends ${into.length - read} bytes early`
      } catch (error) {
        finding = this.#unreadable(from, error)
      }
      // A disk that is only busy stays fast: in frames, it would spend most of its time seeking.
      if (sectors !== undefined || file.readDirect === undefined)
        recent.took(to - from, clock.monotonicMs() - askedMs - work.since(mark))
      // Outside the `try`: an error here is not a disk error.
      if (verifies) finding ??= this.#mismatch(into, from)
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
      this.#readEnded()
    }
  }

  #readEnded(): void {
    this.#reading--
    if (this.#closed && this.#reading === 0) this.#held.release()
  }

  #mismatch(bytes: Uint8Array, from: number): string | undefined {
    const bad = firstBadBlock(this.#parts.sum, bytes, from / limits.blockBytes, this.#record.blockSums)
    return bad === undefined ? undefined : `block ${bad} does not match its checksum`
  }

  /** Describes a read error as a finding. Throws if the error is not the replica's fault. */
  #unreadable(from: number, error: unknown): string {
    // The process ran out of descriptors or memory.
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

/** Reads a small chunk from the index, in one piece. The caller has verified it. */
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
