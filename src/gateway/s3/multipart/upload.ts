/** CreateMultipartUpload, CompleteMultipartUpload and AbortMultipartUpload. */

import { createsObject, preparesObject } from '../../../core/auth/decide.ts'
import { S3Error } from '../../../core/s3/errors.ts'
import { parsePartList } from '../../../core/s3/multipart/part-list.ts'
import { keyEncoder } from '../../../core/s3/objects/listing.ts'
import { element, root } from '../../../core/s3/xml.ts'
import type { Conditions } from '../../../sdk/api/types.ts'
import { bucketUrl, type S3Call, type S3Response } from '../call.ts'
import { customerKeyOf, encryptionHeaders } from '../objects/shared/encryption.ts'
import { authorizeNewObject } from '../objects/shared/new-object.ts'
import { checksumXml, quoted, writtenHeaders } from '../objects/shared/response-headers.ts'
import { writeConditions } from '../objects/shared/write-conditions.ts'
import { objectDigests, requestedChecksum } from './digests.ts'
import { abortHeaders, authorizeWrite, isClosed, uploadNameOf } from './open-upload.ts'

/** Of every part but the last. */
const partBytesMin = 5 * 1024 * 1024

export async function createMultipartUpload(call: S3Call): Promise<S3Response> {
  const attributes = await authorizeNewObject(call, undefined, preparesObject)
  const checksum = requestedChecksum(call.headers)
  const upload = await call.store.uploads.create(call.bucketName, call.key, {
    ...attributes,
    checksum,
    signal: call.signal,
  })
  return {
    headers: {
      'x-amz-checksum-algorithm': checksum?.algorithm,
      'x-amz-checksum-type': checksum?.type,
      ...(await encryptionHeaders(call, upload)),
      ...(await abortHeaders(call, upload)),
    },
    body: root('InitiateMultipartUploadResult', [
      element('Bucket', upload.bucket),
      element('Key', upload.key),
      element('UploadId', upload.uploadId),
    ]),
  }
}

/**
 * The conditions of a repeated completion fail on the object that the first one made. A closed upload writes nothing, so
 * the store can repeat its answer, or refuse, without them.
 */
async function completionConditions(call: S3Call): Promise<Conditions> {
  try {
    return await writeConditions(call)
  } catch (error) {
    if (await isClosed(call.store.uploads.get(uploadNameOf(call), { signal: call.signal }))) return {}
    throw error
  }
}

export async function completeMultipartUpload(call: S3Call): Promise<S3Response> {
  const { bucketName, key } = call
  await authorizeWrite(call, createsObject)
  const customerKey = customerKeyOf(call)
  const listed = parsePartList(await call.payload.xml('CompleteMultipartUpload'))
  const written = await call.store.uploads.complete(uploadNameOf(call), listed, {
    ...(await completionConditions(call)),
    partBytesMin,
    customerKey,
    sourceIp: call.sourceIp,
    signer: call.signer,
    signal: call.signal,
    digests: (parts, upload) => {
      // S3 asks for the key only in this case, and older clients never send it.
      if (upload.encryption === 'customer' && upload.checksum !== undefined && customerKey === undefined) {
        throw new S3Error('InvalidRequest', 'The upload has a checksum and a customer-provided key: give the key')
      }
      return objectDigests(call, { upload, listed, parts, customerKey })
    },
  })
  return {
    headers: await writtenHeaders(call, written),
    body: root('CompleteMultipartUploadResult', [
      element('Location', `${bucketUrl(call)}/${keyEncoder('url')(key)}`),
      element('Bucket', bucketName),
      element('Key', key),
      element('ETag', quoted(written.s3Etag)),
      ...checksumXml(written.checksum),
    ]),
  }
}

export async function abortMultipartUpload(call: S3Call): Promise<S3Response> {
  await call.authorize({ action: 's3:AbortMultipartUpload' })
  if (call.headers['x-amz-if-match-initiated-time'] !== undefined) {
    throw new S3Error('NotImplemented', 'The header x-amz-if-match-initiated-time is not supported')
  }
  await call.store.uploads.abort(uploadNameOf(call), { signal: call.signal })
  return { status: 204 }
}
