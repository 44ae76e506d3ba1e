/** Computes locally the etag that a put would return, so that callers can detect changes without uploading. */

import { toHex } from '../../base/bytes.ts'
import { blockSumsOf, chunkRoot } from '../../core/chunk/sums.ts'
import { EtagBuilder } from '../../core/object/sums.ts'
import { openBody, sizeOfBody } from './body.ts'
import { withSignal } from '../call/scope.ts'
import type { Body, ContentTag } from '../api/types.ts'
import type { UploadDeps } from './upload.ts'

/**
 * Reads the whole body, holding one chunk at a time. It takes no upload budget, because its source may be one half of a
 * tee whose other half a put is reading.
 */
export async function contentTag(deps: UploadDeps, body: Body, signal: AbortSignal): Promise<ContentTag> {
  const { chunkBytes, env, pool } = deps
  const sumInto = (bytes: Uint8Array, out: Uint8Array, at: number): void => env.hasher.sumInto(bytes, out, at)
  const etag = new EtagBuilder()
  const source = openBody(body, pool, chunkBytes, sizeOfBody(body))
  try {
    for (;;) {
      const piece = await withSignal(source.next(), signal)
      if (piece === undefined) return { size: etag.size, etag: toHex(etag.finish(sumInto)) }
      const { bytes } = piece
      etag.add(bytes.length, chunkRoot(sumInto, bytes.length, blockSumsOf(sumInto, bytes)))
      piece.recycle()
    }
  } finally {
    source.close().catch((error: unknown) => env.log.debug('body not closed', { reason: String(error) }))
  }
}
