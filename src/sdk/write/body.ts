/**
 * Any body as a sequence of chunks.
 *
 * Bytes in memory are cut without a copy; everything else is gathered into chunk buffers that are used again once their
 * chunk is stored. A source is asked for more only when the upload has room: that is the back-pressure.
 *
 * Invariants: a piece is given out once and its bytes are untouched until `recycle`. What a source fails with is told as the source's
 * failure (IO, with the file where it is known). A stream that a put was given is closed when the put is over, however that ends.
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
  /** The buffer may be used for another chunk. Not called: it is left to the garbage collector. */
  recycle(): void
}

export interface ChunkSource {
  /** The next chunk, full except for the last; undefined at the end. */
  next(): Promise<Piece | undefined>
  /** Lets go of the underlying stream, also half read. */
  close(reason?: Error): Promise<void>
}

/**
 * Bytes left free before a buffer. Large memory begins 16 bytes behind a page, and the system copies half as fast to a place that
 * lies just so much behind that of its source in the page: what it has of a file begins with one. Buffers begin 64 bytes behind.
 */
const leadBytes = 48

/** Buffers for chunks, used again: those of whole ones are kept here, smaller ones with the pieces that move through the process. */
export class BufferPool {
  readonly #free: Uint8Array[] = []
  readonly #bytes: number
  readonly #keep: number

  constructor(bytes: number, keep: number) {
    this.#bytes = bytes
    this.#keep = keep
  }

  take(length: number): Uint8Array {
    if (length < this.#bytes / 2) return pieceMemory.take(length)
    return this.#free.pop() ?? new Uint8Array(new ArrayBuffer(leadBytes + this.#bytes), leadBytes)
  }

  give(buffer: Uint8Array): void {
    if (buffer.length !== this.#bytes) pieceMemory.giveBack(buffer)
    else if (this.#free.length < this.#keep) this.#free.push(buffer)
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

/** What of a stream of Node.js is used here. */
interface NodeReadable {
  on(event: 'error', handler: () => void): unknown
  pause(): unknown
  readonly readableEnded?: boolean
}

function isNodeReadable(body: object): body is NodeReadable {
  return 'on' in body && typeof body.on === 'function' && 'pause' in body && typeof body.pause === 'function'
}

/**
 * Keeps a stream of Node.js as it is until it is read, which may be after calls to meta. Meanwhile its data would be lost once somebody
 * listens to it, and its failure, with nobody listening, would end the process. Who reads the stream is told of the failure.
 */
export function holdBody(body: Body): void {
  if (typeof body !== 'object' || !isNodeReadable(body)) return
  body.on('error', () => undefined)
  body.pause()
}

/** Streams that were opened. Read again they seem empty, and nothing would take the place of what is stored. */
const opened = new WeakSet<object>()

/** Lists and the like begin anew each time. */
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

async function letGo(stream: object): Promise<void> {
  if ('destroy' in stream && typeof stream.destroy === 'function') stream.destroy()
  else if (isWebStream(stream)) await readWeb(stream).return?.()
  else if ('return' in stream && typeof stream.return === 'function') await stream.return()
}

/**
 * Closes a stream that a put was given and never came to read, because it failed before: nobody else would, and its file or socket would stay
 * open. Does nothing for a body that was read, or that another put reads.
 */
export function closeUnread(body: unknown): void {
  if (typeof body !== 'object' || body === null || isBlob(body) || !isOneShot(body) || opened.has(body)) return
  holdBody(body as Body)
  opened.add(body)
  letGo(body).catch(() => undefined) // the put has failed already, and says why
}

/** True for what a put can read. Looks at the kind only and reads nothing. */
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

/** True when the body waits for nobody: its bytes are all there. */
export function isInMemory(body: Body): boolean {
  return typeof body === 'string' || body instanceof Uint8Array
}

/** Size of the body when it tells it. */
export function sizeOfBody(body: Body): number | undefined {
  if (body instanceof Uint8Array) return body.length
  if (typeof body === 'object' && isBlob(body)) return body.size
  return undefined
}

/** By a reader of our own: it can be cancelled while it waits, which the stream's own iterator cannot. */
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

/** Bytes in memory: views, no copies. */
function cutBytes(bytes: Uint8Array, chunkBytes: number): ChunkSource {
  let at = 0
  return {
    next: async () => {
      if (at >= bytes.length) return undefined
      const piece = bytes.subarray(at, at + chunkBytes)
      at += piece.length
      return { bytes: piece, recycle: () => undefined }
    },
    close: async () => undefined,
  }
}

/** What the source failed with, which is no fault of ours; errors with a meaning (typed ones, an abort) pass as they are. */
function sourceError(error: unknown, stream: unknown): unknown {
  if (isStoreError(error) || (error instanceof Error && error.name === 'AbortError')) return error
  const reason = error instanceof Error ? error.message : String(error)
  // Of a failed read Node does not say which file it was.
  const path: unknown = typeof stream === 'object' && stream !== null && 'path' in stream ? stream.path : undefined
  const what = typeof path === 'string' || path instanceof Uint8Array ? quote(String(path)) : 'the body'
  return new StoreError('IO', `put: read ${what}: ${reason}`, { cause: error, outcome: 'definite' })
}

/** Gives room for bytes that are there: for one of them at least. */
type RoomFor = (bytes: number) => Uint8Array

/** Reads what comes next into room that it asks for when there is something; resolves to the number of bytes, 0 at the end. */
type ReadInto = (roomFor: RoomFor) => Promise<number>

/** A buffer that is too small for what comes is followed by one so many times as large: few bytes are moved twice. */
const growth = 8

/**
 * One chunk while it comes. Its buffer grows with it unless a whole chunk is `expected`: most streams are far shorter, and thousands of
 * them are read at once.
 */
class Gathering {
  readonly #pool: BufferPool
  readonly #want: number
  readonly #expected: boolean
  #buffer = emptyBytes
  /** Bytes that are free behind those that came. */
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

  /** So many bytes were written to the room. */
  came(bytes: number): void {
    if (!(Number.isInteger(bytes) && bytes >= 0 && bytes <= this.#room)) throw wrongFill(bytes, this.#room)
    this.length += bytes
    this.#room = 0
  }

  get isFull(): boolean {
    return this.length === this.#want
  }

  /** The chunk; undefined when nothing came. */
  piece(): Piece | undefined {
    const recycle = (): void => this.#pool.give(this.#buffer)
    if (this.length > 0) return { bytes: this.#buffer.subarray(0, this.length), recycle }
    recycle()
    return undefined
  }
}

/** Gathers what `read` gives into chunk buffers. `close` is told whether a `read` is still waiting. */
function gather(
  read: ReadInto,
  close: (waiting: boolean) => Promise<void>,
  pool: BufferPool,
  chunkBytes: number,
  size: number | undefined,
): ChunkSource {
  let offset = 0
  let ended = false
  let waiting = false
  return {
    next: async () => {
      if (ended) return undefined
      const beyond = size !== undefined && offset >= size
      const expected = size === undefined ? offset > 0 : !beyond
      const chunk = new Gathering(pool, nextChunkBytes(offset, size, chunkBytes), expected)
      const roomFor: RoomFor = (bytes) => chunk.roomFor(bytes)
      // Of what comes beyond the announced size one byte is enough to refuse it.
      while (!ended && !chunk.isFull && !(beyond && chunk.length > 0)) {
        waiting = true
        const got = await read(roomFor)
        waiting = false
        chunk.came(got)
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
    `put: fill of the body gave ${String(got)}: give the number of bytes that it wrote, 0 to ${most}`,
  )
}

/** The bytes of text. INVALID_ARGUMENT for half a surrogate pair, which has none: other text would be read back. */
function bytesOfText(text: string): Uint8Array {
  if (text.isWellFormed()) return utf8(text)
  throw new StoreError(
    'INVALID_ARGUMENT',
    'put: the text has half a surrogate pair, which UTF-8 cannot hold: give valid Unicode, or bytes',
  )
}

/** Bytes of pieces of a stream. A character may begin with the end of one piece of text and end with the next one. */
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
    // What a FileHandle of Node.js 20 gives as its web stream.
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

  /** No more text follows. */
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

/** What is read first of a source that does not say how much it has. */
const firstFillBytes = 64 * 1024

function readFill(source: FillSource): ReadInto {
  let bytes = firstFillBytes
  return async (roomFor) => {
    const into = roomFor(bytes)
    bytes = 1
    return source.fill(into)
  }
}

/** Opens the body for one reading. Throws INVALID_ARGUMENT for what is no body, and IO when the caller's own code fails. */
export function openBody(body: Body, pool: BufferPool, chunkBytes: number, size: number | undefined): ChunkSource {
  let stream: unknown
  try {
    // Of a function in JavaScript it may be anything.
    const content: unknown = typeof body === 'function' ? body() : body
    if (typeof content === 'string') return cutBytes(bytesOfText(content), chunkBytes)
    if (content instanceof Uint8Array) return cutBytes(content, chunkBytes)
    if (typeof content === 'object' && content !== null) {
      stream = isBlob(content) ? content.stream() : content
      const { read, close } = openStream(stream as StreamBody)
      const readOrSay: ReadInto = (roomFor) =>
        read(roomFor).catch((error: unknown) => {
          throw sourceError(error, stream)
        })
      return gather(readOrSay, close, pool, chunkBytes, size)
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
    // What an asynchronous function gives: that it fails besides must not end the process.
    Promise.resolve<unknown>(stream).catch(() => undefined)
    throw new StoreError('INVALID_ARGUMENT', 'put: the body is not bytes, text, a stream or an iterable')
  }
  return {
    read: readPieces(iterator),
    close: async (waiting) => {
      // An iterator lets go of its stream only after the piece that it waits for, which may never come.
      if (waiting && 'destroy' in stream && typeof stream.destroy === 'function') stream.destroy()
      await iterator.return?.(undefined)
    },
  }
}
