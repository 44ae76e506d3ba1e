/**
 * The etag of bytes that are not stored: what a put of them by this client would answer. So whoever keeps copies elsewhere can
 * tell what has changed without sending anything.
 */

import { toHex } from '../../base/bytes.ts'
import { blockSumsOf, chunkRoot } from '../../core/chunk/sums.ts'
import { EtagBuilder } from '../../core/object/sums.ts'
import { openBody, sizeOfBody } from './body.ts'
import { withSignal } from '../call/scope.ts'
import type { Body, ContentTag } from '../api/types.ts'
import type { UploadDeps } from './upload.ts'

/**
 * Reads the whole body; holds one chunk, as an upload does beside the budget. It takes none of that, for it waits for its source: that may be
 * the other half of one that a put reads.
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
