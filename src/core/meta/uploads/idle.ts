/**
 * Aborts the multipart uploads that their clients have left (docs/RULES.md, rule 21).
 *
 * Invariants: only in a bucket that was created with that setting, and never while deletes are held. An upload stays if it
 * has got a part, or its bucket other lifecycle rules, since the leader looked.
 */

import { getBucketSettings } from '../access/bucket-settings.ts'
import { mustBucket } from '../objects/buckets.ts'
import type { RecordReader } from '../objects/versions.ts'
import { demand, refuse } from '../refuse.ts'
import { bucketKeys, documentRecord } from '../schema/bucket-settings.ts'
import type { Command } from '../schema/commands.ts'
import { groupRecord, tableRecord, uploadKeys } from '../schema/upload-records.ts'
import type { Transaction } from '../view.ts'
import { sumOf } from './table.ts'
import { abortMultipart, findUpload } from './uploads.ts'

/** Each upload needs up to 157 reads. */
export const idleUploadsMax = 16

export interface UploadActivity {
  /** When it began, and when each part arrived. */
  readonly timesMs: readonly number[]
  readonly storedBytes: number
}

export function activityOf(reader: RecordReader, id: string, createdMs: number): UploadActivity {
  const groups = reader.get(uploadKeys.table(id), tableRecord)?.groups ?? []
  const parts = groups.flatMap(({ group }) => reader.get(uploadKeys.group(id, group), groupRecord) ?? [])
  return {
    timesMs: [createdMs, ...parts.map(({ modifiedMs }) => modifiedMs)],
    storedBytes: sumOf(groups, 'storedSize'),
  }
}

/** Changes with each part, also if the time was set back. */
export function fingerprintOf({ timesMs }: UploadActivity): number {
  return timesMs.reduce((sum, timeMs) => (sum + Math.floor(timeMs)) % 2 ** 48, 0)
}

/** Idempotent. */
export function abortIdleUploads(tx: Transaction, body: Extract<Command, { kind: 'abortIdleUploads' }>): void {
  const { bucket, uploads } = body
  demand(uploads.length <= idleUploadsMax, `too many uploads at once: name at most ${idleUploadsMax}`)
  if (tx.cluster().deletesHeld) refuse('CONDITION_FAILED', 'deletes are held: no upload is aborted until they resume')
  const { number } = mustBucket(tx, bucket)
  const rulesIndex = tx.get(bucketKeys.document('lifecycle', bucket), documentRecord)?.index ?? 0
  if (getBucketSettings(tx, bucket).abortsIdleUploads !== true || rulesIndex !== body.rulesIndex)
    refuse('CONDITION_FAILED', `the settings of bucket ${bucket} have changed: read them again`)
  for (const { key, id, fingerprint } of uploads) {
    const upload = findUpload(tx, number, key, id)
    if (upload === undefined || fingerprintOf(activityOf(tx, id, upload.record.createdMs)) !== fingerprint) continue
    abortMultipart(tx, { kind: 'abortMultipart', nowMs: tx.nowMs, bucket, key, id })
  }
}
