/** PutObject. */

import { S3Error } from '../../../core/s3/errors.ts'
import type { AttributeOptions, DigestOptions } from '../../../sdk/api/object-types.ts'
import type { PutOptions } from '../../../sdk/api/types.ts'
import type { S3Call, S3Response } from '../call.ts'
import { authorizeNewObject } from './shared/new-object.ts'
import { checksumHeaders, quoted, writtenHeaders } from './shared/response-headers.ts'
import { writeConditions } from './shared/write-conditions.ts'

export async function putObject(call: S3Call): Promise<S3Response> {
  const { payload } = call
  const attributes = await authorizeNewObject(call)
  if (call.query.has('versionId')) throw new S3Error('InvalidArgument', 'This operation does not accept a version id')
  const { createdMs } = await call.bucket()
  const conditions = await writeConditions(call)
  const options: PutOptions & AttributeOptions & DigestOptions = {
    size: payload.size,
    sourceIp: call.sourceIp,
    signer: call.signer,
    signal: call.signal,
    digests: async () => {
      // The client decides how long its body takes, and the name may belong to another user's bucket by now.
      if ((await call.bucket()).createdMs !== createdMs) await authorizeNewObject(call)
      const { md5, checksum } = payload.digests()
      return { s3Etag: md5, checksum }
    },
    ...attributes,
    ...conditions,
  }
  const written = await payload.withContent((content) => call.store.put(call.bucketName, call.key, content, options))
  return {
    headers: {
      etag: quoted(written.s3Etag),
      ...checksumHeaders(payload.digests().checksum),
      ...(await writtenHeaders(call, written, attributes.tags)),
    },
  }
}
