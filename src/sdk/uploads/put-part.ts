/** Stores one part of a multipart upload. It is committed like an object, with the name of the part in the put. */

import { StoreError } from '../../model/errors.ts'
import { uploadLimits } from '../../model/objects/uploads.ts'
import type { Body } from '../api/types.ts'
import type { PartEntry, PutPartOptions, UploadName } from '../api/upload-types.ts'
import { cipherField, type CipherPut } from '../encryption/cipher-text.ts'
import { checksumOf, factsOf } from '../attributes/from-wire.ts'
import type { Call } from '../call/trace.ts'
import type { ObjectDeps } from '../objects.ts'
import { sizeOfBody } from '../write/body.ts'
import { checkedUpload, checkPartNumber } from './checks.ts'

export async function putPart(
  { commits, upload: { meta } }: ObjectDeps,
  { upload, number, body }: { readonly upload: UploadName; readonly number: number; readonly body: Body },
  { size, md5, digests, replicas, write, onProgress, customerKey, [cipherField]: cipher }: PutPartOptions & CipherPut,
  call: Call,
): Promise<PartEntry> {
  // `runPart` checks the names, and closes the body whatever fails.
  const { bucket, key, uploadId } = upload ?? {}
  const encryption = async () => {
    checkPartNumber(number)
    if ((size ?? sizeOfBody(body) ?? 0) > uploadLimits.partBytesMax) {
      throw new StoreError('INVALID_ARGUMENT', `a part has at most ${uploadLimits.partBytesMax} bytes: use more parts`)
    }
    return (await meta.call('getUpload', checkedUpload(upload), call)).attributes?.encryption
  }
  const put = { bucket, key, body, size, md5, digests, replicas, write, onProgress, [cipherField]: cipher }
  const entry = await commits.runPart(put, { uploadId, number, customerKey, encryption }, call)
  const checksum = checksumOf(entry.attributes)
  return { number, size: entry.size, s3Etag: factsOf(entry).s3Etag, checksum, modifiedMs: entry.modifiedMs }
}
