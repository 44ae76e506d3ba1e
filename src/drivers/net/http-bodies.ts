/**
 * Reads and writes HTTP bodies with back-pressure. A timer runs only while the server waits for the peer, so neither a
 * long transfer nor a slow handler is cut off.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { onAbort } from '../../base/async/on-abort.ts'
import { StoreError } from '../../model/errors.ts'
import type { WebBody } from '../../ports/web.ts'

/** Progress is seen once per write, so a large piece is written in parts. */
export const writeBytesMax: number = 128 * 1024
/** A peer that took the last part within `fastWriteMs` gets larger parts, which need fewer system calls. */
const fastWriteBytesMax = 1024 * 1024
const fastWriteMs = 200

export interface BodyTimes {
  /** How long the peer may send or accept nothing. */
  readonly stallMs: number
  /** The time in which a small body must arrive completely. */
  readonly smallBodyMs: number
}

/** Waits for the `done` of `start`. Rejects with its error, with TIMEOUT after `ms`, or with the signal's reason. */
function waitForPeer(start: (done: (error?: unknown) => void) => void, ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal.aborted) return reject(signal.reason)
    const done = (error?: unknown): void => {
      clearTimeout(timer)
      stopListening()
      if (error) reject(error)
      else resolve()
    }
    const timer = setTimeout(() => done(new StoreError('TIMEOUT', 'the HTTP client has stalled')), ms)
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
  try {
    await waitForPeer(listen, ms, signal)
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
      for await (const piece of read(() => Math.max(1, endMs - performance.now()))) {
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
  let sent = 0
  let partBytes = writeBytesMax
  for await (const piece of pieces) {
    sent += piece.length
    if (length !== undefined && sent > length) break
    for (let at = 0; at < piece.length; ) {
      const part = piece.subarray(at, at + partBytes)
      const startMs = performance.now()
      await waitForPeer((done) => response.write(part, done), stallMs, signal)
      partBytes = performance.now() - startMs < fastWriteMs ? fastWriteBytesMax : writeBytesMax
      at += part.length
    }
  }
  if (length !== undefined && sent !== length)
    throw new StoreError('INTERNAL', `a response of ${length} bytes has a body of another length`)
  response.end()
}
