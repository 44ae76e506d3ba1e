/** Counts the open uploads of each bucket, so that the leader finds those of a deleted bucket without scanning them all. */

import { s3Version } from '../../../model/objects/attributes.ts'
import { totalLeft } from '../refuse.ts'
import { bucketUploadsRecord, uploadKeys } from '../schema/upload-records.ts'
import type { Transaction } from '../view.ts'

export function countOpenUploads(tx: Transaction, bucket: number, by: 1 | -1): void {
  const at = uploadKeys.bucket(bucket)
  const before = tx.get(at, bucketUploadsRecord) ?? { uploads: 0, isDeleted: false }
  const uploads = totalLeft(tx, before.uploads + by, 'uploads of a bucket')
  if (uploads === 0) tx.del(at)
  else tx.put(at, bucketUploadsRecord, { ...before, uploads })
}

/** Leaves the uploads of a deleted bucket to the leader. Its number is never reused, so no client can name them again. */
export function orphanUploads(tx: Transaction, bucket: number): void {
  if (tx.cluster().version < s3Version) return
  const at = uploadKeys.bucket(bucket)
  const record = tx.get(at, bucketUploadsRecord)
  if (record === undefined) return
  tx.put(at, bucketUploadsRecord, { ...record, isDeleted: true })
  tx.effect({ kind: 'orphanedUploads' })
}
