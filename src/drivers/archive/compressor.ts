/** The Compressor port over zlib's threads. */

import { promisify } from 'node:util'
import { deflateRaw, inflateRaw } from 'node:zlib'
import { StoreError } from '../../model/errors.ts'
import type { Compressor } from '../../ports/archive/compressor.ts'

const deflate = promisify(deflateRaw)
const inflate = promisify(inflateRaw)
/** Holds a table's block, so that it needs one trip to a thread. */
const chunkSize = 72 * 1024

export const zlibCompressor: Compressor = {
  // The copy frees the unused part of zlib's buffer.
  compress: async (bytes) => new Uint8Array(await deflate(bytes, { level: 1, chunkSize })),
  expand: (bytes, bytesMax) =>
    inflate(bytes, { maxOutputLength: bytesMax, chunkSize }).catch((cause: unknown) => {
      throw new StoreError('CORRUPT', 'a compressed block is malformed or too large', { cause })
    }),
}
