/** CopyObject. The copy shares the source's chunks, unless it needs another encryption or a new checksum. */

import { S3Error } from '../../../core/s3/errors.ts'
import { namesLabel, withLabels } from '../../../core/s3/objects/labels.ts'
import { requestedAlgorithm } from '../../../core/s3/request/checksums.ts'
import { element, root } from '../../../core/s3/xml.ts'
import { isStoreError } from '../../../model/errors.ts'
import { defaultKmsName } from '../../../model/objects/kms.ts'
import type { Checksum, ObjectHead } from '../../../sdk/api/object-types.ts'
import type { CopyOptions, StoredVersion, WriteResult } from '../../../sdk/api/types.ts'
import type { S3Call, S3Response } from '../call.ts'
import {
  copySourceOf,
  headIfPresent,
  intentOf,
  type Lookup,
  onOneVersion,
  openCopySource,
} from './shared/existing-object.ts'
import { authorizeNewObject, type NewObject } from './shared/new-object.ts'
import { checksumXml, isoDate, quoted, writtenHeaders } from './shared/response-headers.ts'
import { writeConditions } from './shared/write-conditions.ts'

interface Copied {
  readonly written: WriteResult
  readonly checksum: Checksum | undefined
}

function replaces({ headers }: S3Call, header: string): boolean {
  const directive = headers[header] ?? 'COPY'
  if (directive !== 'COPY' && directive !== 'REPLACE')
    throw new S3Error('InvalidArgument', `${header} is COPY or REPLACE`)
  return directive === 'REPLACE'
}

function refuseNoChange(call: S3Call, source: Lookup, wanted: NewObject): void {
  if (source.bucket !== call.bucketName || source.key !== call.key || source.versionId !== undefined) return
  const changes = [
    wanted.encryption,
    source.customerKey,
    call.headers['x-amz-storage-class'],
    requestedAlgorithm(call.headers),
  ]
  if (replaces(call, 'x-amz-metadata-directive') || namesLabel(call.headers)) return
  if (changes.some((change) => change !== undefined)) return
  throw new S3Error(
    'InvalidRequest',
    'An object cannot be copied to itself without changing its metadata, storage class or encryption',
  )
}

/** Every attribute is given, so the copy has those of the record that was authorized. */
async function authorizeCopy(call: S3Call, source: Lookup, head: ObjectHead): Promise<NewObject> {
  const keptTags = replaces(call, 'x-amz-tagging-directive') ? undefined : (head.tags ?? {})
  if (Object.keys(keptTags ?? {}).length > 0)
    await call.authorize(intentOf({ ...source, action: 's3:GetObjectTagging' }, head))
  const wanted = await authorizeNewObject(call, keptTags)
  const { contentType, metadata, headers } = replaces(call, 'x-amz-metadata-directive') ? wanted : head
  return { ...wanted, contentType, metadata, headers: withLabels(headers, call.headers) ?? {}, tags: wanted.tags ?? {} }
}

/**
 * For a copy that names no encryption. The bucket's default decides about the KMS key, and without one the source does.
 * Undefined if neither has such a key.
 */
async function impliedEncryption(call: S3Call, { kms: ofSource }: ObjectHead): Promise<CopyOptions['encryption']> {
  const { encryption, kms, bucketKey } = (await call.bucket()).config
  if (kms !== undefined) return { kms: { keyId: kms.keyId ?? defaultKmsName, bucketKey } }
  return ofSource && (encryption ?? { kms: ofSource })
}

async function copyAndSum(call: S3Call, object: StoredVersion, options: CopyOptions): Promise<Copied> {
  const body = call.payloadOf(object.stream())
  const pieces = body.stream(requestedAlgorithm(call.headers) ?? object.head.checksum?.algorithm)
  const digests = () => ({ s3Etag: body.digests().md5, checksum: body.digests().checksum })
  const written = await call.store.put(call.bucketName, call.key, pieces, {
    ...options,
    size: object.head.size,
    digests,
  })
  return { written, checksum: body.digests().checksum }
}

/** Undefined if the source was replaced after it was authorized. */
async function copyInStore(
  call: S3Call,
  source: Lookup,
  head: ObjectHead,
  options: CopyOptions,
): Promise<Copied | undefined> {
  const { bucket, key, versionId, s3Etag, checksum } = head
  const to = { bucket: call.bucketName, key: call.key }
  try {
    const from = { bucket, key, versionId, ifMatch: s3Etag, customerKey: source.customerKey }
    const written = await call.store.copy(from, to, options)
    // A change of encryption can store the bytes again. The copy then has no parts, and so no composite checksum.
    return { written, checksum: checksum?.type === 'COMPOSITE' && written.s3Etag !== s3Etag ? undefined : checksum }
  } catch (error) {
    const mayBeSource = isStoreError(error) && (error.code === 'CONDITION_FAILED' || error.code === 'NOT_FOUND')
    if (mayBeSource && (await headIfPresent(call, source))?.version !== head.version) return undefined
    throw error
  }
}

export async function copyObject(call: S3Call): Promise<S3Response> {
  const source = copySourceOf(call)
  const algorithm = requestedAlgorithm(call.headers)
  if (call.headers['x-amz-copy-source-range'] !== undefined) {
    throw new S3Error('InvalidArgument', 'Only UploadPartCopy accepts x-amz-copy-source-range')
  }
  return onOneVersion(async () => {
    const object = await openCopySource(call, source)
    const { head } = object
    const attributes = await authorizeCopy(call, source, head)
    refuseNoChange(call, source, attributes)
    const options = {
      ...attributes,
      encryption: attributes.encryption ?? (await impliedEncryption(call, head)),
      ...(await writeConditions(call)),
      sourceIp: call.sourceIp,
      signer: call.signer,
      signal: call.signal,
    }
    const needsChecksum =
      algorithm !== undefined && (algorithm !== head.checksum?.algorithm || head.checksum.type !== 'FULL_OBJECT')
    const copied = needsChecksum
      ? await copyAndSum(call, object, options)
      : await copyInStore(call, source, head, options)
    if (copied === undefined) return undefined
    const { written, checksum } = copied
    return {
      headers: {
        ...(await writtenHeaders(call, written, attributes.tags)),
        'x-amz-copy-source-version-id': head.versionId,
      },
      body: root('CopyObjectResult', [
        element('LastModified', isoDate(written.modifiedMs)),
        element('ETag', quoted(written.s3Etag)),
        ...checksumXml(checksum),
      ]),
    }
  })
}
