/** Tells whether a store is MinIO, also behind a proxy that replaces the `Server` header. */

import { childOf, textOf } from '../../core/s3/client/document.ts'
import type { S3Call } from '../../core/s3/client/request.ts'
import { isStoreError } from '../../model/errors.ts'
import type { CallOptions, S3Connection } from './connection.ts'

/** Every MinIO server names this owner for all its buckets and objects. */
const minioOwnerId = '02d6176db174dc93cb1b899f7c6078f08654445fe8cf1b6ce98d8855f66bdbf4'

/** Throws if the store is unavailable, because that does not mean "no". */
export async function detectMinio(
  connection: S3Connection,
  bucket: string,
  prefix: string,
  options: CallOptions,
): Promise<boolean> {
  // An empty bucket shows no owner, but the list of buckets does.
  const listings: S3Call[] = [
    { method: 'GET', bucket, query: { prefix: prefix || undefined, 'max-keys': 1, 'encoding-type': 'url' } },
    { method: 'GET', bucket: '' },
  ]
  for (const call of listings) {
    if (connection.server.startsWith('MinIO')) return true
    const owner = await connection
      .document(call, options, (root) => textOf(childOf(childOf(root, 'Contents') ?? root, 'Owner'), 'ID'))
      .catch((error: unknown) => {
        if (!isStoreError(error) || error.retryable || options.signal.aborted) throw error
      })
    if (owner) return owner === minioOwnerId
  }
  return false
}
