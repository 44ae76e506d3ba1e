/** Adds a committed put to an upload as one of its parts. The commit has taken its chunks, as for an object. */

import { equalBytes, toHex } from '../../../base/bytes.ts'
import { nativeS3Etag, type StoredAttributes } from '../../../model/objects/attributes.ts'
import { noSuchUpload, uploadLimits } from '../../../model/objects/uploads.ts'
import { committedObject, type Written } from '../objects/current.ts'
import { releasePart } from '../objects/manifests.ts'
import { type KeySlot, plainSizeOf } from '../objects/versions.ts'
import { demand, refuse } from '../refuse.ts'
import type { OperationOptions } from '../schema/object-commands.ts'
import type { ObjectRecord } from '../schema/records.ts'
import { partOwnerRecord, type PartRecord, type TableRecord, uploadKeys } from '../schema/upload-records.ts'
import type { Transaction } from '../view.ts'
import { partsNear, setPart } from './table.ts'
import { findUpload, mustHaveTable, type OpenUpload } from './uploads.ts'
import { checkInheritedDataKey } from '../keys/uses.ts'

type PartName = NonNullable<OperationOptions['part']>

interface PartSlot {
  readonly upload: OpenUpload
  readonly table: TableRecord
  readonly replaced: PartRecord | undefined
}

/** Finds the place of a part of `storedSize` bytes, and counts it toward the quotas. */
export function countPart(tx: Transaction, slot: KeySlot, { id, number }: PartName, storedSize: number): PartSlot {
  const { partsMax } = uploadLimits
  demand(number >= 1 && number <= partsMax, `part number ${number} is out of range: use 1 to ${partsMax}`)
  const upload = findUpload(tx, slot.bucket.before.number, slot.key, id)
  if (upload === undefined) throw noSuchUpload(slot.bucket.name, slot.key)
  const table = mustHaveTable(tx, upload)
  const replaced = partsNear(tx, id, table, number).find((part) => part.number === number)
  slot.bucket.bytes += storedSize - (replaced?.storedSize ?? 0)
  return { upload, table, replaced }
}

/** An object has one key and one checksum algorithm, so each part must use those of its upload. */
function checkMatches(upload: StoredAttributes, part: StoredAttributes): void {
  const [wanted, used] = [upload.encryption, part.encryption]
  if (wanted !== undefined && used === undefined) {
    refuse('INVALID_ARGUMENT', "the upload is encrypted: encrypt the part with the upload's key", 'key-required')
  }
  if (used !== undefined && (used.kind !== wanted?.kind || !equalBytes(used.data, wanted.data))) {
    refuse('INVALID_ARGUMENT', "the part is not encrypted like its upload: use the upload's key", 'wrong-key')
  }
  const algorithm = upload.checksum?.algorithm
  demand(
    algorithm === undefined || algorithm === part.checksum?.algorithm,
    `the upload was created with a ${algorithm} checksum: give one with each part`,
  )
}

/** Takes over the record's reference to its manifest. */
export function addPart(tx: Transaction, slot: KeySlot, name: PartName, record: ObjectRecord): Written {
  const { manifest, chunks, attributes = {} } = record
  const { number } = name
  const { upload, table, replaced } = countPart(tx, slot, name, record.size)
  checkInheritedDataKey(tx, upload.record.attributes)
  checkMatches(upload.record.attributes, attributes)
  const size = plainSizeOf(record)
  const { partBytesMax } = uploadLimits
  demand(size <= partBytesMax, `part ${number} has ${size} bytes: use at most ${partBytesMax}`)
  const { s3Etag = nativeS3Etag(toHex(record.etag), size), checksum } = attributes
  const part = { number, manifest, size, storedSize: record.size, chunks, modifiedMs: tx.nowMs, s3Etag }
  setPart(tx, upload.id, table, { ...part, more: { checksum } })
  if (chunks > 0) tx.put(uploadKeys.partOwner(manifest), partOwnerRecord, { table: upload.id, number })
  if (replaced !== undefined) releasePart(tx, replaced, tx.nowMs)
  const facts = { s3Etag, checksum, encryption: attributes.encryption?.kind }
  return { object: committedObject(slot, record, false), facts, destroyed: undefined }
}
