/**
 * Reads and writes HTTP bodies with back-pressure. A timeout counts only while the server waits for the peer, so neither a
 * long transfer nor a slow handler is cut off.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { shortLived } from '../../base/async/short-lived.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import { StoreError } from '../../model/errors.ts'
import type { WebBody } from '../../ports/web.ts'
import { pieceMemory } from '../../wire/byte-pool.ts'
import { readBuffered } from '../net/read-buffered.ts'
import { closeAfterDelivery, watchReader } from '../net/reader-watch.ts'

/** A longer body is sent with back-pressure. */
export const writeBytesMax: number = 128 * 1024
/** TLS copies what is written, so a large piece is written in parts. A peer that is fast gets larger ones. */
const fastWriteBytesMax = 1024 * 1024
const fastWriteMs = 200
/** The slowest rate at which a small body may arrive. */
const smallBodyBytesPerMs = 4
const freedBytesMin = 16 * 1024
/** Joined pieces fit the CPU's second-level cache. */
const joinedBytesMax = 256 * 1024
const joinedPiecesMax = 64

export interface BodyTimes {
  /** How long the peer may send nothing. A reader gets more time (reader-watch.ts). */
  readonly stallMs: number
  /** The time in which a small body must arrive completely. Each byte that arrives extends it a little. */
  readonly smallBodyMs: number
}

function stalled(): StoreError {
  return new StoreError('TIMEOUT', 'the HTTP client has stalled')
}

/**
 * The pieces of a body that is still arriving. They flow while the reader keeps up. With `read`, Node would stop and
 * restart the socket for each piece, and join waiting pieces in new memory.
 *
 * The pieces of one event-loop iteration are joined in pooled memory. TLS delivers 16 KiB at a time, and passing so
 * little through a reader's promises costs many times as much as the copy.
 */
class ArrivingBody {
  readonly #pieces: Buffer[] = []
  #bytes = 0
  #leftBytes = 0
  #iterationEnd: NodeJS.Immediate | undefined
  readonly #request: IncomingMessage
  readonly #signal: AbortSignal
  readonly #stopListening: () => void
  #timer: { readonly ms: number; readonly timeout: NodeJS.Timeout } | undefined
  #waiter: { resolve(): void; reject(error: unknown): void } | undefined

  constructor(request: IncomingMessage, signal: AbortSignal) {
    this.#request = request.on('data', this.#onData).on('end', this.#wake).on('close', this.#wake)
    // The stream would schedule a tick for each piece, even if it only passes the piece on.
    const push = request.push.bind(request)
    request.push = shortLived((piece: Buffer | null): boolean => {
      if (piece === null || this.#waiter === undefined || request.readableLength > 0) return push(piece)
      this.#onData(piece)
      return true
    })
    this.#signal = signal
    this.#stopListening = onAbort(signal, () => this.#waiter?.reject(signal.reason))
  }

  readonly #onData = (piece: Buffer): void => {
    this.#pieces.push(piece)
    this.#bytes += piece.length
    const isFull = this.#bytes + piece.length > joinedBytesMax || this.#pieces.length >= joinedPiecesMax
    if (this.#waiter === undefined) this.#request.pause()
    else if (isFull || this.#bytes >= this.#leftBytes) this.#wake()
    else this.#iterationEnd ??= setImmediate(this.#onIterationEnd)
  }

  readonly #onIterationEnd = (): void => {
    this.#iterationEnd = undefined
    if (this.#pieces.length > 0) this.#wake()
  }

  /** All that has arrived. */
  take(): Uint8Array | undefined {
    const pieces = this.#pieces.splice(0)
    const bytes = this.#bytes
    this.#bytes = 0
    if (pieces.length <= 1) return pieces[0]
    const joined = pieceMemory.take(bytes)
    let at = 0
    for (const piece of pieces) {
      joined.set(piece, at)
      at += piece.length
    }
    freePieces(pieces)
    return joined
  }

  readonly #wake = (): void => {
    this.#waiter?.resolve()
    this.#waiter = undefined
  }

  /** Resolves when there is a piece, or the request has ended or is destroyed. Rejects at a stall or an abort. */
  wait(ms: number, leftBytes: number): Promise<void> {
    this.#leftBytes = leftBytes
    if (this.#signal.aborted) return Promise.reject(this.#signal.reason)
    if (this.#timer?.ms === ms) this.#timer.timeout.refresh()
    else {
      clearTimeout(this.#timer?.timeout)
      this.#timer = { ms, timeout: setTimeout(() => this.#waiter?.reject(stalled()), ms).unref() }
    }
    this.#request.resume()
    return new Promise((resolve, reject) => {
      this.#waiter = { resolve, reject }
    })
  }

  /** The rest of the body is not delivered. */
  close(): void {
    clearImmediate(this.#iterationEnd)
    this.#waiter = undefined
    clearTimeout(this.#timer?.timeout)
    this.#stopListening()
    this.#request.off('data', this.#onData).off('end', this.#wake).off('close', this.#wake)
  }
}

let closedPort: MessagePort | undefined

/**
 * Node allocates each piece of a body anew, and V8 marks its whole heap every few dozen megabytes of them. A buffer that
 * is transferred to a closed port is freed at once. Node 20 has no `ArrayBuffer.prototype.transfer`.
 */
function freePieces(pieces: readonly Uint8Array[]): void {
  const buffers: ArrayBuffer[] = []
  for (const { buffer, length } of pieces) {
    // A small piece may share its buffer with others.
    if (length >= freedBytesMin && length === buffer.byteLength) buffers.push(buffer as ArrayBuffer)
  }
  if (buffers.length === 0) return
  if (closedPort === undefined) {
    closedPort = new MessageChannel().port1
    closedPort.close()
  }
  closedPort.postMessage(undefined, buffers)
}

export function freePiece(piece: Uint8Array): void {
  if (!pieceMemory.giveBack(piece)) freePieces([piece])
}

async function* readBody(
  request: IncomingMessage,
  signal: AbortSignal,
  onRead: () => void,
  waitMs: () => number,
): AsyncGenerator<Uint8Array, void, void> {
  onRead()
  // A small body arrives with its headers, so most requests need no timer and no listener.
  let arriving: ArrivingBody | undefined
  let leftBytes = Number(request.headers['content-length'] ?? Number.POSITIVE_INFINITY)
  try {
    while (leftBytes > 0) {
      if (request.readableAborted) {
        throw new StoreError('CANCELLED', 'the HTTP client disconnected before the end of its request')
      }
      const piece = arriving === undefined ? readBuffered(request) : arriving.take()
      leftBytes -= piece?.length ?? 0
      if (piece) yield piece
      else if (request.complete && request.readableLength === 0) return
      else await (arriving ??= new ArrivingBody(request, signal)).wait(waitMs(), leftBytes)
    }
  } finally {
    arriving?.close()
  }
}

/** `onRead` is called before the first read. */
export function requestBody(
  request: IncomingMessage,
  signal: AbortSignal,
  { stallMs, smallBodyMs }: BodyTimes,
  onRead: () => void,
): WebBody {
  const read = (waitMs: () => number): AsyncIterable<Uint8Array> => readBody(request, signal, onRead, waitMs)
  return {
    stream: () => read(() => stallMs),
    free: freePiece,
    bytes: async (bytesMax) => {
      const endMs = performance.now() + smallBodyMs
      const pieces: Uint8Array[] = []
      let bytes = 0
      const leftMs = (): number => endMs + bytes / smallBodyBytesPerMs - performance.now()
      for await (const piece of read(() => Math.max(1, Math.min(stallMs, leftMs())))) {
        bytes += piece.length
        if (bytes > bytesMax) return undefined
        pieces.push(piece)
      }
      return Buffer.concat(pieces)
    },
  }
}

export interface OutgoingBody {
  readonly pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>
  readonly length?: number
}

/** Resolves when the kernel has taken `part`. Rejects with TIMEOUT at a stall, or with the signal's reason. */
function writePart(response: ServerResponse, part: Uint8Array, signal: AbortSignal, stallMs: number): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal.aborted) return reject(signal.reason)
    const done = (error?: unknown): void => {
      stopWatching?.()
      stopListening()
      if (error) reject(error)
      else resolve()
    }
    // Node would otherwise cork the socket until the next tick. Most writes complete at once, and need no watch.
    response.socket?.cork()
    response.write(part, done)
    response.socket?.uncork()
    const isWritten = response.writableLength === 0
    const stopWatching = isWritten ? undefined : watchReader(response.req.socket, stallMs, () => done(stalled()))
    const stopListening = onAbort(signal, () => done(signal.reason))
  })
}

/** Sends exactly `length` bytes, if given, and ends the response. After a rejection, the caller must destroy it. */
export async function sendBody(
  response: ServerResponse,
  { pieces, length }: OutgoingBody,
  signal: AbortSignal,
  { stallMs }: BodyTimes,
): Promise<void> {
  const { socket } = response.req
  let sent = 0
  // Without TLS, nothing is copied.
  let partBytes = 'encrypted' in socket ? writeBytesMax : fastWriteBytesMax
  for await (const piece of pieces) {
    sent += piece.length
    if (length !== undefined && sent > length) break
    for (let at = 0; at < piece.length;) {
      const part = piece.subarray(at, at + partBytes)
      const startMs = performance.now()
      await writePart(response, part, signal, stallMs)
      partBytes = performance.now() - startMs < fastWriteMs ? fastWriteBytesMax : writeBytesMax
      at += part.length
    }
  }
  if (length !== undefined && sent !== length)
    throw new StoreError('INTERNAL', `a response of ${length} bytes has a body of another length`)
  // Node calls this after an answer with `Connection: close`.
  if (sent > writeBytesMax) socket.destroySoon = shortLived(() => void closeAfterDelivery(socket.end(), stallMs))
  response.end()
}
