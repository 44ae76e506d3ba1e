/** UploadPart and UploadPartCopy. A copied part passes through the gateway, because its ETag is its MD5. */

import { preparesObject } from '../../../core/auth/decide.ts'
import { S3Error } from '../../../core/s3/errors.ts'
import { parsePartNumber } from '../../../core/s3/multipart/part-list.ts'
import { selectCopyRange } from '../../../core/s3/objects/range.ts'
import { element, root } from '../../../core/s3/xml.ts'
import { uploadLimits } from '../../../model/objects/uploads.ts'
import type { PartEntry, UploadEntry } from '../../../sdk/api/upload-types.ts'
import type { Payload, S3Call, S3Response } from '../call.ts'
import { customerKeyOf, encryptionHeaders } from '../objects/shared/encryption.ts'
import { openCopySource } from '../objects/shared/existing-object.ts'
import { isoDate, quoted } from '../objects/shared/response-headers.ts'
import { checksumHeader } from './digests.ts'
import { authorizeWrite } from './open-upload.ts'

interface Target {
  readonly upload: UploadEntry
  readonly number: number
  readonly customerKey: Uint8Array | undefined
}

interface Content extends Pick<Payload, 'size' | 'digests'> {
  readonly pieces: Uint8Array | AsyncIterable<Uint8Array>
}

async function targetOf(call: S3Call): Promise<Target> {
  const found = await authorizeWrite(call, preparesObject)
  const number = parsePartNumber(call.query.get('partNumber'))
  const customerKey = customerKeyOf(call)
  const upload = await found.upload
  if ((upload.encryption === 'customer') !== (customerKey !== undefined)) {
    throw new S3Error('InvalidRequest', 'A part needs the encryption parameters with which its upload was created')
  }
  if (upload.encryption !== 'cluster' && call.headers['x-amz-server-side-encryption'] !== undefined) {
    throw new S3Error('InvalidArgument', 'x-amz-server-side-encryption is chosen when the upload is created')
  }
  if (call.headers['if-match'] !== undefined || call.headers['if-none-match'] !== undefined) {
    throw new S3Error('NotImplemented', 'A part has no conditions: give them with CompleteMultipartUpload')
  }
  return { upload, number, customerKey }
}

function checkSize(size: number | undefined): void {
  if (size === undefined || size <= uploadLimits.partBytesMax) return
  const fields = { ProposedSize: String(size), MaxSizeAllowed: String(uploadLimits.partBytesMax) }
  throw new S3Error('EntityTooLarge', 'Your proposed upload exceeds the maximum allowed size', { fields })
}

function store(call: S3Call, { upload, number, customerKey }: Target, content: Content): Promise<PartEntry> {
  return call.store.uploads.putPart(upload, number, content.pieces, {
    size: content.size,
    customerKey,
    signal: call.signal,
    digests: () => {
      const { md5, checksum } = content.digests()
      return { s3Etag: md5, checksum }
    },
  })
}

export async function uploadPart(call: S3Call): Promise<S3Response> {
  const { payload } = call
  const target = await targetOf(call)
  checkSize(payload.size)
  const algorithm = target.upload.checksum?.algorithm
  if (algorithm !== undefined && (payload.algorithm ?? algorithm) !== algorithm) {
    throw new S3Error(
      'InvalidRequest',
      `The upload was created with ${algorithm}, but the part has ${payload.algorithm}`,
    )
  }
  const { s3Etag } = await payload.withContent(
    (pieces) => store(call, target, { pieces, size: payload.size, digests: () => payload.digests() }),
    algorithm,
  )
  // The client needs it for its list of parts, also if the cluster's version cannot store it.
  const { checksum } = payload.digests()
  return {
    headers: {
      etag: quoted(s3Etag),
      ...(checksum && { [checksumHeader(checksum.algorithm)]: checksum.value }),
      ...(await encryptionHeaders(call, target.upload)),
    },
  }
}

export async function uploadPartCopy(call: S3Call): Promise<S3Response> {
  const target = await targetOf(call)
  const source = await openCopySource(call)
  const range = selectCopyRange(call.headers['x-amz-copy-source-range'], source.head.size)
  const selected = range === undefined ? source : source.range(...range)
  checkSize(selected.length)
  const body = call.payloadOf(selected.stream())
  const pieces = body.stream(target.upload.checksum?.algorithm)
  const content = { pieces, size: selected.length, digests: () => body.digests() }
  const { s3Etag, checksum, modifiedMs } = await store(call, target, content)
  return {
    headers: {
      'x-amz-copy-source-version-id': source.head.versionId,
      ...(await encryptionHeaders(call, target.upload)),
    },
    body: root('CopyPartResult', [
      element('LastModified', isoDate(modifiedMs)),
      element('ETag', quoted(s3Etag)),
      checksum && element(`Checksum${checksum.algorithm}`, checksum.value),
    ]),
  }
}
