/** ListParts and ListMultipartUploads. */

import { countOf, keyEncoder, pageLimitOf } from '../../../core/s3/objects/listing.ts'
import { element, root, type Xml } from '../../../core/s3/xml.ts'
import type { Owner } from '../../../sdk/api/object-types.ts'
import type { PartEntry, UploadEntry } from '../../../sdk/api/upload-types.ts'
import type { S3Call, S3Response } from '../call.ts'
import { isoDate, quoted } from '../objects/shared/response-headers.ts'
import { abortHeaders, uploadNameOf } from './open-upload.ts'
import { storedKey } from '../objects/shared/stored-key.ts'

/** The store keeps one user for an upload: the owner of the object that it will make. */
function aboutUpload({ owner: own, checksum, storageClass }: UploadEntry, bucketOwner: Owner | undefined): Xml[] {
  const owner = own ?? bucketOwner
  const user = owner && [element('ID', owner.name), element('DisplayName', owner.name)]
  return [
    element('Initiator', user),
    element('Owner', user),
    element('StorageClass', storageClass ?? 'STANDARD'),
    element('ChecksumAlgorithm', checksum?.algorithm),
    element('ChecksumType', checksum?.type),
  ]
}

function partXml({ number, modifiedMs, s3Etag, size, checksum }: PartEntry): Xml {
  return element('Part', [
    element('PartNumber', number),
    element('LastModified', isoDate(modifiedMs)),
    element('ETag', quoted(s3Etag)),
    element('Size', size),
    checksum && element(`Checksum${checksum.algorithm}`, checksum.value),
  ])
}

export async function listParts(call: S3Call): Promise<S3Response> {
  await call.authorize({ action: 's3:ListMultipartUploadParts' })
  const after = countOf('part-number-marker', call.query.get('part-number-marker') || '0')
  const limit = pageLimitOf('max-parts', call.query.get('max-parts'))
  const page = await call.store.uploads.parts(uploadNameOf(call), { after, limit: limit || 1, signal: call.signal })
  const { upload } = page
  const parts = page.parts.slice(0, limit)
  return {
    headers: await abortHeaders(call, upload),
    body: root('ListPartsResult', [
      element('Bucket', upload.bucket),
      element('Key', upload.key),
      element('UploadId', upload.uploadId),
      ...aboutUpload(upload, (await call.bucket()).owner),
      element('PartNumberMarker', after),
      element('NextPartNumberMarker', parts.at(-1)?.number ?? after),
      element('MaxParts', limit),
      element('IsTruncated', limit > 0 && page.hasMore),
      ...parts.map(partXml),
    ]),
  }
}

export async function listMultipartUploads(call: S3Call): Promise<S3Response> {
  const { query, bucketName, signal } = call
  const [prefix = '', delimiter = '', after = '', afterUploadId = ''] = [
    'prefix',
    'delimiter',
    'key-marker',
    'upload-id-marker',
  ].map((name) => query.get(name))
  const { owner, config } = await call.bucket()
  // MinIO takes this prefix as a key. Its clients find an upload by the key as they spell it.
  const stored = prefix === '/' ? prefix : storedKey(config, prefix)
  const context = { 's3:prefix': stored }
  await call.authorize({ action: 's3:ListBucketMultipartUploads', context, effect: { listsKeys: true } })
  const encoded = keyEncoder(query.get('encoding-type'))
  const limit = pageLimitOf('max-uploads', query.get('max-uploads'))
  const { entries, prefixes, next } =
    limit === 0
      ? { entries: [], prefixes: [], next: undefined }
      : await call.store.uploads.list(bucketName, { prefix: stored, delimiter, after, afterUploadId, limit, signal })
  const uploadXml = (upload: UploadEntry): Xml =>
    element('Upload', [
      element('Key', encoded(upload.key === stored ? prefix : upload.key)),
      element('UploadId', upload.uploadId),
      ...aboutUpload(upload, owner),
      element('Initiated', isoDate(upload.createdMs)),
    ])
  return {
    body: root('ListMultipartUploadsResult', [
      element('Bucket', bucketName),
      element('KeyMarker', encoded(after)),
      element('UploadIdMarker', afterUploadId),
      element('NextKeyMarker', encoded(next?.after ?? '')),
      element('NextUploadIdMarker', next?.id ?? ''),
      element('Prefix', encoded(prefix)),
      element('Delimiter', delimiter === '' ? undefined : encoded(delimiter)),
      element('MaxUploads', limit),
      element('EncodingType', query.get('encoding-type')),
      element('IsTruncated', next !== undefined),
      ...entries.map(uploadXml),
      ...prefixes.map((one) => element('CommonPrefixes', element('Prefix', encoded(one)))),
    ]),
  }
}
