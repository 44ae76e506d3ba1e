/**
 * Splits any body into chunks. In-memory bytes are sliced without copying. Other bodies are read into pooled buffers.
 * The source is read only when the upload has budget, which provides back-pressure.
 *
 * Invariants: each piece is returned once and stays unmodified until `recycle`. A source failure is reported as IO,
 * with the file name if known. A stream passed to a put is always closed when the put ends.
 */

import { emptyBytes, utf8 } from '../../base/bytes.ts'
import { nextChunkBytes } from '../../core/object/chunker.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { pieceMemory } from '../../wire/byte-pool.ts'
import type { BlobLike, Body, FillSource, StreamBody, WebStream } from '../api/types.ts'

/** One chunk's worth of bytes. */
export interface Piece {
  readonly bytes: Uint8Array
  /** Returns the buffer to the pool. If this is never called, the buffer is garbage collected. */
  recycle(): void
}

export interface ChunkSource {
  /** The next chunk, full except for the last; undefined at the end. */
  next(): Promise<Piece | undefined>
  /** Releases the underlying stream, even if it is partly read. */
  close(): Promise<void>
}

/**
 * Padding before each buffer. Large allocations start 16 bytes into a page, and the kernel copies page-aligned file
 * data to that offset at half speed. With the padding, buffers start 64 bytes into a page.
 */
const leadBytes = 48
const surplusMax = 32

/** Pool of chunk buffers. Full-size buffers are kept here. Smaller ones come from the shared `pieceMemory` pool. */
export class BufferPool {
  readonly #free: Uint8Array[] = []
  /** Buffers beyond `keep`. A burst reuses them, and the garbage collector takes them afterwards. */
  readonly #surplus: WeakRef<Uint8Array>[] = []
  readonly #bytes: number
  readonly #keep: number

  constructor(bytes: number, keep: number) {
    this.#bytes = bytes
    this.#keep = keep
  }

  take(length: number): Uint8Array {
    if (length < this.#bytes / 2 || length > this.#bytes) return pieceMemory.take(length)
    let buffer = this.#free.pop()
    while (buffer === undefined && this.#surplus.length > 0) buffer = this.#surplus.pop()?.deref()
    return buffer ?? new Uint8Array(new ArrayBuffer(leadBytes + this.#bytes), leadBytes)
  }

  give(buffer: Uint8Array): void {
    if (buffer.length !== this.#bytes) pieceMemory.giveBack(buffer)
    else if (this.#free.length < this.#keep) this.#free.push(buffer)
    else if (this.#surplus.length < surplusMax) this.#surplus.push(new WeakRef(buffer))
  }
}

function isWebStream(body: object): body is WebStream {
  return 'getReader' in body && typeof body.getReader === 'function'
}

function isBlob(body: object): body is BlobLike {
  return 'stream' in body && typeof body.stream === 'function' && 'size' in body && typeof body.size === 'number'
}

function isFill(body: object): body is FillSource {
  return 'fill' in body && typeof body.fill === 'function'
}

interface NodeReadable {
  on(event: 'error', handler: () => void): unknown
  pause(): unknown
  readonly readableEnded?: boolean
}

function isNodeReadable(body: object): body is NodeReadable {
  return 'on' in body && typeof body.on === 'function' && 'pause' in body && typeof body.pause === 'function'
}

/**
 * Pauses a Node.js stream until it is read, which may be after calls to meta. Otherwise a data listener could drain it,
 * or an unhandled error could end the process. The later read still reports the error.
 */
export function holdBody(body: Body): void {
  if (typeof body !== 'object' || !isNodeReadable(body)) return
  body.on('error', () => undefined)
  body.pause()
}

/** Streams already opened. A second read would look empty and replace the stored object with an empty one. */
const opened = new WeakSet<object>()

/** False for arrays and other iterables that restart on each iteration. */
function isOneShot(stream: object): boolean {
  if (isWebStream(stream) || isNodeReadable(stream) || 'next' in stream) return true
  return !(Symbol.asyncIterator in stream || Symbol.iterator in stream)
}

/** Throws INVALID_ARGUMENT for a stream that was read before. */
function openOnce(stream: StreamBody): void {
  if (!isOneShot(stream)) return
  if (opened.has(stream) || (isNodeReadable(stream) && stream.readableEnded === true)) {
    throw new StoreError(
      'INVALID_ARGUMENT',
      'put: the body was read before: give a new stream, or a function that makes one',
    )
  }
  opened.add(stream)
}

async function closeStream(stream: object): Promise<void> {
  if ('destroy' in stream && typeof stream.destroy === 'function') stream.destroy()
  else if (isWebStream(stream)) await readWeb(stream).return?.()
  else if ('return' in stream && typeof stream.return === 'function') await stream.return()
}

/**
 * Closes a stream that a failed put never started to read, so that its file or socket does not leak. Does nothing for a
 * body that any put has opened.
 */
export function closeUnread(body: unknown): void {
  if (typeof body !== 'object' || body === null || isBlob(body) || !isOneShot(body) || opened.has(body)) return
  holdBody(body as Body)
  opened.add(body)
  closeStream(body).catch(() => undefined) // the put reports its own failure
}

/** True for a supported body type. Reads nothing. */
export function isBody(body: unknown): body is Body {
  if (typeof body === 'string' || typeof body === 'function') return true
  if (typeof body !== 'object' || body === null) return false
  return isWebStream(body) || isBlob(body) || isFill(body) || Symbol.asyncIterator in body || Symbol.iterator in body
}

/** True when the body can be read again from its start. */
export function isReplayable(body: Body): boolean {
  if (typeof body === 'string' || typeof body === 'function' || body instanceof Uint8Array) return true
  return isBlob(body)
}

export function isInMemory(body: Body): boolean {
  return typeof body === 'string' || body instanceof Uint8Array
}

export function sizeOfBody(body: Body): number | undefined {
  if (body instanceof Uint8Array) return body.length
  if (typeof body === 'object' && isBlob(body)) return body.size
  return undefined
}

/** Uses a reader because, unlike the stream's own iterator, it can be cancelled during a pending read. */
function readWeb(stream: WebStream): AsyncIterator<unknown> {
  const reader = stream.getReader()
  return {
    next: async () => {
      const step = await reader.read()
      return step.done ? { done: true, value: undefined } : { done: false, value: step.value }
    },
    return: async () => {
      await reader.cancel().catch(() => undefined) // the stream's own failure is what matters
      reader.releaseLock()
      return { done: true, value: undefined }
    },
  }
}

function cutBytes(bytes: Uint8Array, chunkBytes: number, allow: Allow | undefined): ChunkSource {
  let at = 0
  return {
    next: async () => {
      if (at >= bytes.length) return undefined
      const piece = bytes.subarray(at, at + (allow?.(chunkBytes) ?? chunkBytes))
      at += piece.length
      return { bytes: piece, recycle: () => undefined }
    },
    close: async () => undefined,
  }
}

/** Wraps a source failure as IO. StoreErrors and aborts pass through. */
function sourceError(error: unknown, stream: unknown): unknown {
  if (isStoreError(error) || (error instanceof Error && error.name === 'AbortError')) return error
  const reason = error instanceof Error ? error.message : String(error)
  // Node's read errors do not name the file.
  const path: unknown = typeof stream === 'object' && stream !== null && 'path' in stream ? stream.path : undefined
  const what = typeof path === 'string' || path instanceof Uint8Array ? quote(String(path)) : 'the body'
  return new StoreError('IO', `put: read ${what}: ${reason}`, { cause: error, outcome: 'definite' })
}

/** Returns buffer space for up to `bytes` bytes, and for at least one. */
type RoomFor = (bytes: number) => Uint8Array

/** Reads the next bytes, requesting space only once data is available. Resolves to their count, 0 at the end. */
type ReadInto = (roomFor: RoomFor) => Promise<number>

/** Growth factor of a buffer. It is large so that few bytes are copied twice. */
const growth = 8

/**
 * Accumulates one chunk. The buffer grows on demand unless a full chunk is `expected`, because most streams are much
 * shorter than a chunk and thousands are read at once.
 */
class ChunkBuffer {
  readonly #pool: BufferPool
  readonly #want: number
  readonly #expected: boolean
  #buffer = emptyBytes
  /** Free bytes after `length`. */
  #room = 0
  length = 0

  constructor(pool: BufferPool, want: number, expected: boolean) {
    this.#pool = pool
    this.#want = want
    this.#expected = expected
  }

  roomFor(bytes: number): Uint8Array {
    const needed = Math.min(this.length + bytes, this.#want)
    if (needed > this.#buffer.length) {
      const size = this.#expected ? this.#want : Math.min(this.#want, Math.max(needed, growth * this.#buffer.length))
      const larger = this.#pool.take(size)
      larger.set(this.#buffer.subarray(0, this.length))
      this.#pool.give(this.#buffer)
      this.#buffer = larger
    }
    const room = this.#buffer.subarray(this.length, this.#want)
    this.#room = room.length
    return room
  }

  /** Records that `bytes` were written into the space from `roomFor`. */
  advance(bytes: number): void {
    if (!(Number.isInteger(bytes) && bytes >= 0 && bytes <= this.#room)) throw wrongFill(bytes, this.#room)
    this.length += bytes
    this.#room = 0
  }

  get isFull(): boolean {
    return this.length === this.#want
  }

  /** The chunk; undefined when it is empty. */
  piece(): Piece | undefined {
    const recycle = (): void => this.#pool.give(this.#buffer)
    if (this.length > 0) return { bytes: this.#buffer.subarray(0, this.length), recycle }
    recycle()
    return undefined
  }
}

/** Given the wanted size of the next chunk of a stream, returns the size to gather. */
type Allow = (wanted: number) => number

/** Collects the output of `read` into chunk buffers. `close` is told whether a read is still pending. */
function gather(
  read: ReadInto,
  close: (waiting: boolean) => Promise<void>,
  pool: BufferPool,
  { chunkBytes, size, allow }: { chunkBytes: number; size: number | undefined; allow: Allow | undefined },
): ChunkSource {
  let offset = 0
  let ended = false
  let waiting = false
  return {
    next: async () => {
      if (ended) return undefined
      const beyond = size !== undefined && offset >= size
      const expected = size === undefined ? offset > 0 : !beyond
      const wanted = nextChunkBytes(offset, size, chunkBytes)
      const chunk = new ChunkBuffer(pool, beyond || allow === undefined ? wanted : allow(wanted), expected)
      const roomFor: RoomFor = (bytes) => chunk.roomFor(bytes)
      // One byte beyond the declared size is enough to reject the body.
      while (!ended && !chunk.isFull && !(beyond && chunk.length > 0)) {
        waiting = true
        const got = await read(roomFor)
        waiting = false
        chunk.advance(got)
        ended = got === 0
      }
      offset += chunk.length
      return chunk.piece()
    },
    close: async () => close(waiting),
  }
}

function wrongFill(got: unknown, most: number): StoreError {
  return new StoreError(
    'INVALID_ARGUMENT',
    `put: fill of the body returned ${String(got)}: return the number of bytes that it wrote, 0 to ${most}`,
  )
}

/** Encodes as UTF-8. Throws INVALID_ARGUMENT for a lone surrogate, which would read back as different text. */
function bytesOfText(text: string): Uint8Array {
  if (text.isWellFormed()) return utf8(text)
  throw new StoreError(
    'INVALID_ARGUMENT',
    'put: the text has half a surrogate pair, which UTF-8 cannot hold: give valid Unicode, or bytes',
  )
}

/** Converts stream pieces to bytes. A surrogate pair may be split across two pieces of text. */
class PieceReader {
  #half = ''

  bytesOf(piece: unknown): Uint8Array {
    if (typeof piece === 'string') {
      const text = this.#half + piece
      const last = text.charCodeAt(text.length - 1)
      const isCut = last >= 0xd800 && last <= 0xdbff
      this.#half = isCut ? text.slice(-1) : ''
      return bytesOfText(isCut ? text.slice(0, -1) : text)
    }
    // The web stream of a FileHandle in Node.js 20 yields ArrayBuffers.
    const bytes = piece instanceof ArrayBuffer ? new Uint8Array(piece) : piece
    if (!(bytes instanceof Uint8Array)) {
      throw new StoreError(
        'INVALID_ARGUMENT',
        'put: the body gave something other than bytes or text: give Uint8Array pieces',
      )
    }
    if (bytes.length > 0) this.end()
    return bytes
  }

  /** Throws if the text ended with a lone surrogate. */
  end(): void {
    bytesOfText(this.#half)
  }
}

/** Copies pieces of any size, and keeps the rest of a piece for the next call. */
function readPieces(iterator: AsyncIterator<unknown> | Iterator<unknown>): ReadInto {
  const pieces = new PieceReader()
  let rest = emptyBytes
  return async (roomFor) => {
    while (rest.length === 0) {
      const step = await iterator.next()
      if (step.done === true) {
        pieces.end()
        return 0
      }
      rest = pieces.bytesOf(step.value)
    }
    const into = roomFor(rest.length)
    const taken = rest.subarray(0, into.length)
    into.set(taken)
    rest = rest.subarray(taken.length)
    return taken.length
  }
}

/** Size of the first read from a source of unknown size. */
const firstFillBytes = 64 * 1024

function readFill(source: FillSource): ReadInto {
  let bytes = firstFillBytes
  return async (roomFor) => {
    const into = roomFor(bytes)
    bytes = 1
    return source.fill(into)
  }
}

/**
 * Opens the body for one pass. Throws INVALID_ARGUMENT for an invalid body, and IO if the caller's code fails. Bytes in
 * memory need no gathering, so `allow` applies to them only with `isExact`.
 */
export function openBody(
  body: Body,
  pool: BufferPool,
  chunkBytes: number,
  size: number | undefined,
  allow?: Allow,
  isExact = false,
): ChunkSource {
  let stream: unknown
  try {
    // An untyped function may return anything.
    const content: unknown = typeof body === 'function' ? body() : body
    const cut = isExact ? allow : undefined
    if (typeof content === 'string') return cutBytes(bytesOfText(content), chunkBytes, cut)
    if (content instanceof Uint8Array) return cutBytes(content, chunkBytes, cut)
    if (typeof content === 'object' && content !== null) {
      stream = isBlob(content) ? content.stream() : content
      const { read, close } = openStream(stream as StreamBody)
      const readWrappingErrors: ReadInto = (roomFor) =>
        read(roomFor).catch((error: unknown) => {
          throw sourceError(error, stream)
        })
      return gather(readWrappingErrors, close, pool, { chunkBytes, size, allow })
    }
  } catch (error) {
    throw sourceError(error, stream)
  }
  throw new StoreError('INVALID_ARGUMENT', 'put: the body is not bytes, text, a stream or an iterable')
}

interface OpenedStream {
  readonly read: ReadInto
  close(waiting: boolean): Promise<void>
}

function openStream(stream: StreamBody): OpenedStream {
  openOnce(stream)
  holdBody(stream)
  let iterator: AsyncIterator<unknown> | Iterator<unknown>
  if (isWebStream(stream)) iterator = readWeb(stream)
  else if (Symbol.asyncIterator in stream) iterator = stream[Symbol.asyncIterator]()
  else if (Symbol.iterator in stream) iterator = stream[Symbol.iterator]()
  else if (isFill(stream)) return { read: readFill(stream), close: async () => undefined }
  else {
    // This may be the promise of an async function. Its rejection must not end the process.
    Promise.resolve<unknown>(stream).catch(() => undefined)
    throw new StoreError('INVALID_ARGUMENT', 'put: the body is not bytes, text, a stream or an iterable')
  }
  return {
    read: readPieces(iterator),
    close: async (waiting) => {
      // An iterator releases its stream only after the pending read, which may never finish.
      if (waiting && 'destroy' in stream && typeof stream.destroy === 'function') stream.destroy()
      await iterator.return?.(undefined)
    },
  }
}
