/** Reads a paused stream. */

import type { Readable } from 'node:stream'

/**
 * All bytes that the stream holds. Since Node.js 26, `read()` returns only the first piece. `read(size)` would raise the
 * high-water mark to that size, so the buffer of a slow reader would double with each call.
 */
export function readBuffered(stream: Readable): Buffer | null {
  const heldBytes = stream.readableLength
  const first = stream.read() as Buffer | null
  if (first === null || first.length >= heldBytes) return first
  const pieces = [first]
  for (let bytes = first.length; bytes < heldBytes;) {
    const piece = stream.read() as Buffer | null
    if (piece === null) break
    pieces.push(piece)
    bytes += piece.length
  }
  return Buffer.concat(pieces)
}
