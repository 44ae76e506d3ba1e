/** Names the upload of a request, and authorizes writing to it. */

import type { Context } from '../../../core/auth/request.ts'
import { uploadExpiry } from '../../../core/object/expiry.ts'
import { isStoreError } from '../../../model/errors.ts'
import { defaultKmsName } from '../../../model/objects/kms.ts'
import type { UploadEntry, UploadName } from '../../../sdk/api/upload-types.ts'
import type { Intent, S3Call } from '../call.ts'
import { httpDate, type ResponseHeaders } from '../objects/shared/response-headers.ts'

export function uploadNameOf(call: S3Call): UploadName {
  return { bucket: call.bucketName, key: call.key, uploadId: call.query.get('uploadId') ?? '' }
}

type Encrypted = Pick<UploadEntry, 'encryption' | 'kms'>

const [methodKey, keyIdKey] = ['s3:x-amz-server-side-encryption', 's3:x-amz-server-side-encryption-aws-kms-key-id']

/** Only the first request states SSE-S3 or SSE-KMS, so a policy that demands it must find it in the upload. */
const encryptionContexts: Readonly<Record<'cluster' | 'customer', Context>> = {
  cluster: { [methodKey]: 'AES256' },
  customer: { 's3:x-amz-server-side-encryption-customer-algorithm': 'AES256' },
}

function encryptionContext({ encryption, kms }: Encrypted): Context | undefined {
  if (kms === undefined) return encryption && encryptionContexts[encryption]
  return { [methodKey]: 'aws:kms', [keyIdKey]: kms.keyId }
}

/**
 * The contexts of the first requests that give this encryption. An upload does not record whether its client named the
 * encryption or left it to a default, and a policy sees only what a put or a start has named.
 */
async function startContexts(call: S3Call, made: Encrypted): Promise<(Context | undefined)[]> {
  const contexts = [encryptionContext(made)]
  if (made.encryption !== 'cluster') return contexts
  const keyId = made.kms?.keyId
  if (keyId === defaultKmsName) contexts.push({ [methodKey]: 'aws:kms', [keyIdKey]: undefined })
  const { encryption, kms } = (await call.bucket()).config
  if (encryption !== undefined && keyId === (kms && (kms.keyId ?? defaultKmsName)))
    contexts.push({ [methodKey]: undefined, [keyIdKey]: undefined })
  return contexts
}

/** True if the lookup found no open upload. An upload never opens again. */
export function isClosed(lookup: Promise<UploadEntry>): Promise<boolean> {
  return lookup.then(
    () => false,
    (error: unknown) => isStoreError(error) && error.details.reason === 'no-upload',
  )
}

/** Authorizes `s3:PutObject`. The result rejects if the lookup failed, which only an authorized caller may learn. */
export async function authorizeWrite(call: S3Call, step: Context): Promise<{ readonly upload: Promise<UploadEntry> }> {
  const upload = call.store.uploads.get(uploadNameOf(call), { signal: call.signal })
  const intentFor = (encryption?: Context): Intent => ({ action: 's3:PutObject', context: { ...step, ...encryption } })
  const allowsAny = async (contexts: readonly (Context | undefined)[]): Promise<boolean> => {
    for (const context of contexts) if (await call.allows(intentFor(context))) return true
    return false
  }
  if (await isClosed(upload)) {
    // Its encryption is no longer known, and a repeated completion must still get its answer.
    if (await allowsAny(Object.values(encryptionContexts))) return { upload }
    const made = await call.store.head(call.bucketName, call.key, { signal: call.signal }).catch(() => undefined)
    if (made?.kms !== undefined && (await allowsAny(await startContexts(call, made)))) return { upload }
  }
  const contexts = await startContexts(call, (await upload.catch(() => undefined)) ?? {})
  if (contexts.length === 1 || !(await allowsAny(contexts))) await call.authorize(intentFor(contexts[0]))
  return { upload }
}

/** When a lifecycle rule will abort the upload. */
export async function abortHeaders(call: S3Call, upload: UploadEntry): Promise<ResponseHeaders> {
  const expiry = uploadExpiry((await call.bucket()).config.lifecycle, upload)
  if (expiry === undefined) return {}
  return { 'x-amz-abort-date': httpDate(expiry.atMs), 'x-amz-abort-rule-id': encodeURIComponent(expiry.ruleId) }
}
