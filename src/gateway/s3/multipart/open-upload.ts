/** Names the upload of a request, and authorizes writing to it. */

import type { Context } from '../../../core/auth/request.ts'
import { uploadExpiry } from '../../../core/lifecycle/expiry.ts'
import type { UploadEntry, UploadName } from '../../../sdk/api/upload-types.ts'
import type { S3Call } from '../call.ts'
import { httpDate, type ResponseHeaders } from '../objects/shared/response-headers.ts'

export function uploadNameOf(call: S3Call): UploadName {
  return { bucket: call.bucketName, key: call.key, uploadId: call.query.get('uploadId') ?? '' }
}

/** Only the first request states SSE-S3, so a policy that demands it must find it in the upload. */
function contextOf(upload: UploadEntry | undefined): Context {
  if (upload?.encryption === 'cluster') return { 's3:x-amz-server-side-encryption': 'AES256' }
  return upload?.encryption === 'customer' ? { 's3:x-amz-server-side-encryption-customer-algorithm': 'AES256' } : {}
}

/** Authorizes `s3:PutObject`. The result rejects if the lookup failed, which only an authorized caller may learn. */
export async function authorizeWrite(call: S3Call): Promise<{ readonly upload: Promise<UploadEntry> }> {
  const upload = call.store.uploads.get(uploadNameOf(call), { signal: call.signal })
  await call.authorize({ action: 's3:PutObject', context: contextOf(await upload.catch(() => undefined)) })
  return { upload }
}

/** When a lifecycle rule will abort the upload. */
export async function abortHeaders(call: S3Call, upload: UploadEntry): Promise<ResponseHeaders> {
  const expiry = uploadExpiry((await call.bucket()).config.lifecycle, upload)
  if (expiry === undefined) return {}
  return { 'x-amz-abort-date': httpDate(expiry.atMs), 'x-amz-abort-rule-id': encodeURIComponent(expiry.ruleId) }
}
