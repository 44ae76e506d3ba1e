/**
 * Creates and aborts multipart uploads (docs/RULES.md, rule 21).
 *
 * An upload is a record under its key, and a manifest with the upload's id that holds the part table. It has no lease, so
 * it outlives its client. Completing it passes the manifest to the object, and aborting it releases the manifest.
 *
 * Invariants: an open upload holds the only reference to its manifest, which has no pages. Its parts count as bytes of
 * its bucket and of the cluster, and not as objects.
 */

import { utf8 } from '../../../base/bytes.ts'
import { crc32c } from '../../../base/crc32c.ts'
import { checkKey, quote } from '../../../model/names.ts'
import { noSuchUpload } from '../../../model/objects/uploads.ts'
import { mustBucket, Totals } from '../objects/buckets.ts'
import { checkNewAttributes, openAnySlot } from '../objects/current.ts'
import { getManifest, putManifest, releaseManifest } from '../objects/manifests.ts'
import { committedReply, keepOutcome, knownOutcome, repeatedReply } from '../objects/outcomes.ts'
import { demand, expectLost, refuse, totalLeft } from '../refuse.ts'
import { admitVersion } from '../replica/admission.ts'
import { checkWritable } from '../replica/guards.ts'
import type { Command, Reply } from '../schema/commands.ts'
import type { ManifestRecord } from '../schema/records.ts'
import {
  bucketUploadsRecord,
  type TableRecord,
  uploadKeys,
  type UploadRecord,
  uploadRecord,
} from '../schema/upload-records.ts'
import type { Transaction } from '../view.ts'
import { countOpenUploads } from './open-uploads.ts'
import { getTable, putTable, sumOf } from './table.ts'
import { checkNewDataKey } from '../keys/uses.ts'
import { checkNewKey, getBucketSettings } from '../access/bucket-settings.ts'

type Of<Kind extends Command['kind']> = Extract<Command, { kind: Kind }>

/** Each upload touches four records. */
export const sweptUploadsMax = 256

/** The manifest of a part table that readers cannot open. */
export const withoutPages: ManifestRecord = {
  state: 'committed',
  references: 1,
  pages: 0,
  chunks: 0,
  size: 0,
  lease: 0,
  trashedMs: 0,
  durable: 0,
  chunkBytes: 0,
  losses: 0,
  counts: 0,
}

/** The id of a part table that the entry `index` makes. The index orders such ids, and `random` makes them hard to guess. */
export function tableIdAt(index: number, random: string): string {
  return index.toString(16).padStart(16, '0') + random.slice(16)
}

/** Makes a manifest with one reference and without pages. */
export function createTableManifest(tx: Transaction, id: string): void {
  if (getManifest(tx, id) !== undefined) refuse('CONFLICT', `manifest id ${id} is in use: send the request again`)
  putManifest(tx, id, withoutPages)
}

/** The reply describes the upload as an empty object, whose version is the index in the upload's id. */
export function createUpload(tx: Transaction, body: Of<'createUpload'>): Reply {
  const { commitId, bucket, key, contentType, metadata, attributes } = body
  const fingerprint = crc32c(utf8(`upload ${bucket}/${key}`))
  const known = knownOutcome(tx, commitId, fingerprint)
  if (known !== undefined) return repeatedReply(commitId, known, [body])
  checkKey(key)
  const { number } = mustBucket(tx, bucket)
  if (body.imported === undefined) {
    checkWritable(tx, bucket, number, key)
    checkNewKey(bucket, getBucketSettings(tx, bucket), key)
    checkNewAttributes(tx, bucket, attributes)
  } else admitVersion(tx, openAnySlot(tx, new Totals(tx), body, 'replication'), body.imported, attributes)
  checkNewDataKey(tx, attributes)
  const id = tableIdAt(tx.index, commitId)
  createTableManifest(tx, id)
  putTable(tx, id, [])
  const record = { createdMs: tx.nowMs, contentType, metadata, attributes }
  const importEpoch = body.imported?.epoch
  tx.put(uploadKeys.upload(number, key, id), uploadRecord, importEpoch ? { ...record, importEpoch } : record)
  countOpenUploads(tx, number, 1)
  const empty = { size: 0, etag: new Uint8Array(8), contentType: '', chunks: 0, removed: false }
  const objects = [{ bucket, key, version: tx.index, modifiedMs: tx.nowMs, ...empty }]
  keepOutcome(tx, commitId, fingerprint, 0, objects)
  return committedReply(objects, 0)
}

export interface OpenUpload {
  readonly bucket: number
  readonly key: string
  readonly id: string
  readonly record: UploadRecord
}

export function findUpload(tx: Transaction, bucket: number, key: string, id: string): OpenUpload | undefined {
  const record = tx.get(uploadKeys.upload(bucket, key, id), uploadRecord)
  return record && { bucket, key, id, record }
}

/** The part table of an upload that is to get a part or to be completed. */
export function mustHaveTable(tx: Transaction, { id, key }: OpenUpload): TableRecord {
  const table = getTable(tx, id)
  if (table !== undefined && getManifest(tx, id)?.state === 'committed') return table
  expectLost(tx, `upload ${id} has its part table`)
  refuse('DATA_LOST', `the parts of an upload to ${quote(key)} are lost: abort it and upload the object again`)
}

/** Removes the upload's record. Returns the bytes that its parts counted for. The caller takes over its manifest. */
export function closeMultipart(tx: Transaction, { bucket, key, id }: OpenUpload): number {
  tx.del(uploadKeys.upload(bucket, key, id))
  countOpenUploads(tx, bucket, -1)
  return sumOf(getTable(tx, id)?.groups ?? [], 'storedSize')
}

export function abortMultipart(tx: Transaction, { bucket: name, key, id }: Of<'abortMultipart'>): void {
  const totals = new Totals(tx)
  const bucket = totals.bucket(tx, name)
  const upload = findUpload(tx, bucket.before.number, key, id)
  if (upload === undefined) throw noSuchUpload(name, key)
  bucket.bytes -= closeMultipart(tx, upload)
  totals.write(tx)
  releaseManifest(tx, id)
}

/** Idempotent. */
export function sweepUploads(tx: Transaction, { bucket, uploads }: Of<'sweepUploads'>): void {
  demand(uploads.length <= sweptUploadsMax, `too many uploads at once: name at most ${sweptUploadsMax}`)
  if (tx.get(uploadKeys.bucket(bucket), bucketUploadsRecord)?.isDeleted === false) {
    refuse('CONDITION_FAILED', `bucket number ${bucket} exists: only the uploads of a deleted bucket are swept`)
  }
  for (const { key, id } of uploads) {
    const upload = findUpload(tx, bucket, key, id)
    if (upload === undefined) continue
    tx.count({ bytes: totalLeft(tx, tx.counters.bytes - closeMultipart(tx, upload), 'bytes') })
    releaseManifest(tx, id)
  }
}
