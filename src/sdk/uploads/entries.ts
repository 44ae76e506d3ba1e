/** Converts the replies about multipart uploads to the SDK's public types. */

import { storageClassOf } from '../../model/objects/storage-class.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { PartEntry, UploadEntry } from '../api/upload-types.ts'
import { checksumOf, encryptionKindOf, ownerOf, withKms } from '../attributes/from-wire.ts'

export function uploadOf(
  bucket: string,
  { key, uploadId, createdMs, attributes }: holdfast.v1.UploadEntry,
): UploadEntry {
  const checksum = checksumOf(attributes)
  const storageClass = storageClassOf(attributes?.headers?.entries)
  return {
    bucket,
    key,
    uploadId,
    createdMs,
    owner: ownerOf(attributes?.owner),
    encryption: encryptionKindOf(attributes?.encryption),
    checksum: checksum && { algorithm: checksum.algorithm, type: checksum.type },
    ...withKms(attributes?.encryption),
    ...(storageClass && { storageClass }),
  }
}

export function partOf(part: holdfast.v1.PartEntry): PartEntry {
  const { number, size, s3Etag, modifiedMs } = part
  return { number, size, s3Etag, checksum: checksumOf(part), modifiedMs }
}
