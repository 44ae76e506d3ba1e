/**
 * Reads and writes HTTP bodies with back-pressure. A timer runs only while the server waits for the peer, so neither a
 * long transfer nor a slow handler is cut off.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { StoreError } from '../../model/errors.ts'
import type { WebBody } from '../../ports/web.ts'

/** Progress is seen once per write, so a large piece is written in parts. */
export const writeBytesMax: number = 128 * 1024

export interface BodyTimes {
  /** How long the peer may send or accept nothing. */
  readonly stallMs: number
  /** The time in which a small body must arrive completely. */
  readonly smallBodyMs: number
}

/** Rejects with TIMEOUT after `ms`, or with the signal's reason. */
function waitForPeer<T>(work: Promise<T>, ms: number, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const release = (): void => {
      clearTimeout(timer)
      signal.removeEventListener('abort', onAbort)
    }
    const fail = (error: unknown): void => {
      release()
      reject(error)
    }
    const onAbort = (): void => fail(signal.reason)
    const timer = setTimeout(() => fail(new StoreError('TIMEOUT', 'the HTTP client has stalled')), ms)
    signal.addEventListener('abort', onAbort)
    if (signal.aborted) onAbort()
    work.finally(release).then(resolve, reject)
  })
}

/** Resolves when the request has more to read, has ended or is destroyed. */
function waitForInput(request: IncomingMessage, ms: number, signal: AbortSignal): Promise<void> {
  let wake = (): void => undefined
  const input = new Promise<void>((resolve) => {
    wake = resolve
  })
  request.on('readable', wake).on('close', wake)
  return waitForPeer(input, ms, signal).finally(() => request.off('readable', wake).off('close', wake))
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
  for await (const piece of pieces) {
    sent += piece.length
    if (length !== undefined && sent > length) break
    for (let at = 0; at < piece.length; at += writeBytesMax) {
      const written = new Promise<void>((resolve, reject) => {
        response.write(piece.subarray(at, at + writeBytesMax), (error) => (error ? reject(error) : resolve()))
      })
      await waitForPeer(written, stallMs, signal)
    }
  }
  if (length !== undefined && sent !== length)
    throw new StoreError('INTERNAL', `a response of ${length} bytes has a body of another length`)
  response.end()
}
