/** The operations that MinIO adds to S3. */

import { Semaphore } from '../../../base/async/semaphore.ts'
import { S3Error } from '../../../core/s3/errors.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Operation, S3Call, S3Response } from '../call.ts'
import { forceDelete } from './force-delete.ts'
import { Listeners } from './listeners.ts'
import { isSet, notImplemented } from './refusals.ts'

/** Of one process. Each holds about 16 MiB, and further ones wait. */
const archivesAtOnce = 8

async function putArchive(call: S3Call, archives: Semaphore): Promise<S3Response> {
  // Clients invent the archive's key, so a user's policy decides only on the entries.
  if (call.user === undefined) await call.authorize({ action: 's3:PutObject' })
  else if (call.query.has('X-Amz-Signature') || call.query.has('Signature'))
    throw new S3Error('AccessDenied', 'A presigned URL is for one key, so it cannot extract an archive.')
  await call.bucket()
  const { extractArchive } = await import('./snowball.ts')
  const release = await archives.acquire(1, call.signal)
  return extractArchive(call).finally(release)
}

/** `closing` aborts when the gateway closes its port. */
export function minioOperations(clock: Clock, closing: AbortSignal): Operation[] {
  const listeners = new Listeners(clock, closing)
  const archives = new Semaphore(archivesAtOnce)
  const listens = { method: 'GET', subresource: 'events' } as const
  return [
    { ...listens, name: 'ListenBucketNotification', target: 'bucket', run: (call) => listeners.listen(call) },
    {
      ...listens,
      name: 'ListenNotification',
      target: 'service',
      run: () => Promise.reject(notImplemented('listening to all buckets', 'Listen to each bucket')),
    },
    {
      name: 'PutObjectExtract',
      method: 'PUT',
      target: 'object',
      when: ({ headers }) => headers['x-amz-meta-snowball-auto-extract'] === 'true' && headers['x-amz-copy-source'] === undefined,
      run: (call) => putArchive(call, archives),
    },
    {
      name: 'DeleteObject',
      method: 'DELETE',
      target: 'object',
      when: ({ headers }) => isSet(headers['x-minio-force-delete']),
      run: forceDelete,
    },
  ]
}
