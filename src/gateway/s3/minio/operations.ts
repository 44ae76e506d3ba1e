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
/** Keeps the slow uploads of one user from stalling all others. */
const archivesOfUser = 2

class ArchiveSlots {
  readonly #all = new Semaphore(archivesAtOnce)
  readonly #byUser = new Map<number | undefined, Semaphore>()

  async run({ user, signal }: S3Call, work: () => Promise<S3Response>): Promise<S3Response> {
    const own = this.#byUser.get(user?.number) ?? new Semaphore(archivesOfUser)
    this.#byUser.set(user?.number, own)
    const releaseOwn = await own.acquire(1, signal)
    try {
      const release = await this.#all.acquire(1, signal)
      return await work().finally(release)
    } finally {
      releaseOwn()
      if (own.isIdle) this.#byUser.delete(user?.number)
    }
  }
}

async function putArchive(call: S3Call, archives: ArchiveSlots): Promise<S3Response> {
  // Clients invent the archive's key, so a user's policy decides only on the entries.
  if (call.user === undefined) await call.authorize({ action: 's3:PutObject' })
  else if (call.query.has('X-Amz-Signature') || call.query.has('Signature'))
    throw new S3Error('AccessDenied', 'A presigned URL is for one key, so it cannot extract an archive.')
  await call.bucket()
  const { extractArchive } = await import('./snowball.ts')
  return archives.run(call, () => extractArchive(call))
}

/** `closing` aborts when the gateway closes its port. */
export function minioOperations(clock: Clock, closing: AbortSignal): Operation[] {
  const listeners = new Listeners(clock, closing)
  const archives = new ArchiveSlots()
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
      when: ({ headers }) =>
        headers['x-amz-meta-snowball-auto-extract'] === 'true' && headers['x-amz-copy-source'] === undefined,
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
