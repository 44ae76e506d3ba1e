/** Reads a paused stream. */

import type { Readable } from 'node:stream'

/** All bytes that the stream holds. Since Node.js 26, `read()` without a size returns only the first piece. */
export function readBuffered(stream: Readable): Buffer | null {
  return stream.read(stream.readableLength || undefined) as Buffer | null
}
