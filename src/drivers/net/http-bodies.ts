/**
 * Reads and writes HTTP bodies with back-pressure. A timer runs only while the server waits for the peer, so neither a
 * long transfer nor a slow handler is cut off.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { onAbort } from '../../base/async/on-abort.ts'
import { StoreError } from '../../model/errors.ts'
import type { WebBody } from '../../ports/web.ts'
import { closeAfterDelivery, watchReader } from './reader-watch.ts'

/** A longer body is sent with back-pressure. */
export const writeBytesMax: number = 128 * 1024
/** TLS copies what is written, so a large piece is written in parts. A peer that is fast gets larger ones. */
const fastWriteBytesMax = 1024 * 1024
const fastWriteMs = 200
/** The slowest rate at which a small body may arrive. */
const smallBodyBytesPerMs = 4

export interface BodyTimes {
  /** How long the peer may send nothing. A reader gets more time (reader-watch.ts). */
  readonly stallMs: number
  /** The time in which a small body must arrive completely. Each byte that arrives extends it a little. */
  readonly smallBodyMs: number
}

/** Starts to watch for a stall, and returns a function that stops it. */
type StallWatch = (onStall: () => void) => () => void

/** Waits for the `done` of `start`. Rejects with its error, with TIMEOUT at a stall, or with the signal's reason. */
function waitForPeer(
  start: (done: (error?: unknown) => void) => void,
  watch: StallWatch,
  signal: AbortSignal,
): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal.aborted) return reject(signal.reason)
    const done = (error?: unknown): void => {
      stopWatching()
      stopListening()
      if (error) reject(error)
      else resolve()
    }
    const stopWatching = watch(() => done(new StoreError('TIMEOUT', 'the HTTP client has stalled')))
    const stopListening = onAbort(signal, () => done(signal.reason))
    start(done)
  })
}

/** Resolves when the request has more to read, has ended or is destroyed. */
async function waitForInput(request: IncomingMessage, ms: number, signal: AbortSignal): Promise<void> {
  let wake = (): void => undefined
  const listen = (done: () => void): void => {
    wake = () => done()
    request.on('readable', wake).on('close', wake)
  }
  const watch: StallWatch = (onStall) => {
    const timer = setTimeout(onStall, ms)
    return () => clearTimeout(timer)
  }
  try {
    await waitForPeer(listen, watch, signal)
  } finally {
    request.off('readable', wake).off('close', wake)
  }
}

/** `onRead` is called before the first read. */
export function requestBody(
  request: IncomingMessage,
  signal: AbortSignal,
  { stallMs, smallBodyMs }: BodyTimes,
  onRead: () => void,
): WebBody {
  async function* read(waitMs: () => number): AsyncGenerator<Uint8Array, void, void> {
    onRead()
    // A small body arrives with its headers, so most requests need no timer and no listener.
    for (;;) {
      if (request.readableAborted) {
        throw new StoreError('CANCELLED', 'the HTTP client disconnected before the end of its request')
      }
      const piece = request.read() as Buffer | null
      if (piece !== null) yield piece
      else if (request.complete) return
      else await waitForInput(request, waitMs(), signal)
    }
  }
  return {
    stream: () => read(() => stallMs),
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

/** Sends exactly `length` bytes, if given, and ends the response. After a rejection, the caller must destroy it. */
export async function sendBody(
  response: ServerResponse,
  { pieces, length }: OutgoingBody,
  signal: AbortSignal,
  { stallMs }: BodyTimes,
): Promise<void> {
  const { socket } = response.req
  const watch: StallWatch = (onStall) => watchReader(socket, stallMs, onStall)
  let sent = 0
  let partBytes = writeBytesMax
  for await (const piece of pieces) {
    sent += piece.length
    if (length !== undefined && sent > length) break
    for (let at = 0; at < piece.length; ) {
      const part = piece.subarray(at, at + partBytes)
      const startMs = performance.now()
      await waitForPeer((done) => response.write(part, done), watch, signal)
      partBytes = performance.now() - startMs < fastWriteMs ? fastWriteBytesMax : writeBytesMax
      at += part.length
    }
  }
  if (length !== undefined && sent !== length)
    throw new StoreError('INTERNAL', `a response of ${length} bytes has a body of another length`)
  // Node calls this after an answer with `Connection: close`.
  if (sent > writeBytesMax) socket.destroySoon = () => void closeAfterDelivery(socket.end(), stallMs)
  response.end()
}
