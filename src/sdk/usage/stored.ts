/** Lists what a bucket stores besides its current objects: old versions and open uploads, with their sizes. */

import { isStoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { holdfast } from '../../wire/messages.ts'
import { within } from '../call/scope.ts'
import { checkBucket, checkText } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { listMs } from '../objects.ts'
import type { StoredEntry, StoredOptions, UsageCalls } from './types.ts'

/** The parts of a page of uploads are read at the same time. */
const uploadsPerPage = 32

/** Undefined if the upload has ended meanwhile. */
async function measureUpload(
  meta: MetaCaller,
  upload: Pick<holdfast.v1.UploadName, 'bucket' | 'key' | 'uploadId'>,
  signal: AbortSignal,
): Promise<StoredEntry | undefined> {
  let [size, storedSize, after] = [0, 0, 0]
  try {
    for (;;) {
      const { parts, hasMore } = await meta.call('listParts', { upload, after }, { signal })
      for (const part of parts) {
        size += part.size
        storedSize += part.size + part.overheadBytes
        after = part.number
      }
      if (!hasMore) return { kind: 'upload', key: upload.key, size, storedSize }
    }
  } catch (error) {
    if (isStoreError(error) && error.code === 'NOT_FOUND') return undefined
    throw error
  }
}

function rangeOf(bucket: string, { prefix = '' }: StoredOptions): { bucket: string; prefix: string } {
  checkBucket(bucket)
  checkText(prefix, 'the prefix')
  return { bucket, prefix }
}

export function createStoredLists(clock: Clock, meta: MetaCaller): Pick<UsageCalls, 'oldVersions' | 'openUploads'> {
  return {
    async *oldVersions(bucket, options = {}) {
      const request = { ...rangeOf(bucket, options), skipsCurrent: true, after: '', afterVersionId: '' }
      do {
        const page = await within(clock, options, 'list old versions', (signal) =>
          meta.call('listVersions', request, { signal, attemptMs: listMs }),
        )
        for (const { key, size, overheadBytes, isDeleteMarker, replacedMs } of page.entries) {
          // An older leader lists the current objects too.
          if (!isDeleteMarker && replacedMs === 0) continue
          yield { kind: isDeleteMarker ? 'marker' : 'version', key, size, storedSize: size + overheadBytes }
        }
        request.after = page.next
        request.afterVersionId = page.nextVersionId
      } while (request.after !== '')
    },
    async *openUploads(bucket, options = {}) {
      const request = { ...rangeOf(bucket, options), limit: uploadsPerPage, after: '', afterUploadId: '' }
      do {
        const measured = await within(clock, options, 'list open uploads', async (signal) => {
          const page = await meta.call('listUploads', request, { signal })
          request.after = page.next
          request.afterUploadId = page.nextUploadId
          return Promise.all(
            page.uploads.map(({ key, uploadId }) => measureUpload(meta, { bucket, key, uploadId }, signal)),
          )
        })
        yield* measured.filter((entry) => entry !== undefined)
      } while (request.after !== '')
    },
  }
}
