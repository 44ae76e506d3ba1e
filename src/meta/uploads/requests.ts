/** Validates the requests that change multipart uploads, and converts them to commands. */

import { utf8 } from '../../base/bytes.ts'
import type { Command } from '../../core/meta/schema/commands.ts'
import { userMetadataOf } from '../../core/meta/schema/records.ts'
import { sumBytes, type SumInto } from '../../core/object/sums.ts'
import { isHexId } from '../../model/ids.ts'
import { checkBucketName, checkKey } from '../../model/names.ts'
import { checksumAlgorithms, checksumTypes } from '../../model/objects/attributes.ts'
import { noSuchUpload, uploadLimits } from '../../model/objects/uploads.ts'
import { attributesFromWire } from '../../wire/attributes.ts'
import { hexId, nameOf, safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { allowsForeignEtag, toVersionImport } from '../replica/requests.ts'
import type { Caller } from '../rpc/callers.ts'
import { optionalToken, toContentType, toMetadata, withOwner } from '../rpc/data/object-requests.ts'
import { boundedCount } from '../rpc/requests.ts'

type Of<Kind extends Command['kind']> = Extract<Command, { kind: Kind }>

export interface UploadName {
  readonly bucket: string
  readonly key: string
  readonly id: string
}

export function toUploadName(sent: holdfast.v1.UploadName | null): UploadName {
  const { bucket = '', key = '', uploadId = '' } = sent ?? {}
  checkBucketName(bucket)
  checkKey(key)
  if (!isHexId(uploadId)) throw noSuchUpload(bucket, key)
  return { bucket, key, id: uploadId }
}

export function toCreateUpload(
  request: holdfast.v1.CreateUploadRequest,
  nowMs: number,
  caller: Pick<Caller, 'principal'>,
): Of<'createUpload'> {
  const { bucket, key } = request
  checkBucketName(bucket)
  checkKey(key)
  const sent = request.extendedChecksum ?? request.checksum
  const checksum = sent && {
    algorithm: nameOf(sent.algorithm, checksumAlgorithms, 'checksum.algorithm'),
    type: nameOf(sent.type, checksumTypes, 'checksum.type'),
    value: '',
  }
  const given = withOwner(attributesFromWire(request.attributes), caller)
  return {
    kind: 'createUpload',
    nowMs,
    bucket,
    key,
    commitId: hexId(request.commitId, 'commit_id'),
    contentType: toContentType(request.contentType),
    metadata: userMetadataOf(toMetadata(request.metadata)),
    attributes: { ...given, s3Etag: undefined, parts: undefined, checksum: checksum ?? undefined },
    ...(request.imported && { imported: toVersionImport(request.imported) }),
  }
}

/** The native etag is a hash of the upload's id: the entry reads no chunk roots, and the client cannot choose it. */
export function toCompleteUpload(
  request: holdfast.v1.CompleteUploadRequest,
  nowMs: number,
  sumInto: SumInto,
): Of<'completeUpload'> {
  const name = toUploadName(request.upload)
  boundedCount(request.parts, 'parts', 1, uploadLimits.partsMax)
  const sent = { s3Etag: request.s3Etag, checksum: request.extendedChecksum ?? request.checksum }
  const { s3Etag, checksum } = attributesFromWire(sent, allowsForeignEtag(request.imported)) ?? {}
  const etag = new Uint8Array(sumBytes)
  sumInto(utf8(name.id), etag, 0)
  return {
    kind: 'completeUpload',
    nowMs,
    ...name,
    parts: request.parts.map((part) => ({
      number: safeCounter(part.number, 'part.number'),
      s3Etag: optionalToken(part.s3Etag) ?? '',
    })),
    partBytesMin: safeCounter(request.partBytesMin, 'part_bytes_min'),
    etag,
    digests: { s3Etag, checksum },
    condition: { ifAbsent: request.ifAbsent, ifMatch: optionalToken(request.ifMatch) ?? '' },
    ifS3Match: optionalToken(request.ifS3Match) ?? '',
    ...(request.imported && { imported: toVersionImport(request.imported) }),
  }
}
