/** Describes a part of an open upload as an object, so that it can be read like one. */

import type { ObjectRecord } from '../../core/meta/schema/records.ts'
import { groupRecord, uploadKeys, uploadRecord } from '../../core/meta/schema/upload-records.ts'
import { groupOf } from '../../core/meta/uploads/table.ts'
import { sumBytes } from '../../core/object/sums.ts'
import { isHexId } from '../../model/ids.ts'
import { invalidPart, noSuchUpload, uploadLimits } from '../../model/objects/uploads.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { MetaPoints } from '../state/queries.ts'

export function partAsObject(
  { records }: MetaPoints,
  bucketNumber: number,
  { bucket, key }: holdfast.v1.OpenObjectRequest,
  { uploadId: id, number }: holdfast.v1.PartName,
): ObjectRecord {
  const upload = isHexId(id) ? records.get(uploadKeys.upload(bucketNumber, key, id), uploadRecord) : undefined
  if (upload === undefined) throw noSuchUpload(bucket, key)
  if (number < 1 || number > uploadLimits.partsMax) throw invalidPart(number)
  const part = records.get(uploadKeys.group(id, groupOf(number)), groupRecord)?.find((one) => one.number === number)
  if (part === undefined) throw invalidPart(number)
  const { encryption } = upload.attributes
  return {
    manifest: part.manifest,
    size: part.storedSize,
    etag: new Uint8Array(sumBytes),
    version: 0,
    modifiedMs: part.modifiedMs,
    contentType: upload.contentType,
    metadata: upload.metadata,
    chunks: part.chunks,
    commitId: id,
    attributes: { s3Etag: part.s3Etag, encryption: encryption && { ...encryption, plainSize: part.size } },
  }
}
