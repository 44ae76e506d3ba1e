/** The headers of server-side encryption: SSE-S3 and SSE-KMS use the cluster's key, and SSE-C a key that the client sends. */

import { createHash } from 'node:crypto'
import { S3Error } from '../../../../core/s3/errors.ts'
import type { RequestHeaders } from '../../../../core/s3/objects/header-text.ts'
import { defaultKmsName, kmsIdRule, kmsNameOf, minioKmsPrefix } from '../../../../model/objects/kms.ts'
import type { Encryption, KmsKey, ObjectHead } from '../../../../sdk/api/object-types.ts'
import type { S3Call } from '../../call.ts'

type Request = Pick<S3Call, 'headers' | 'isTls' | 'isLoopback'>
type Headers = Record<string, string | undefined>

const sse = 'x-amz-server-side-encryption'
const keyBytes = 32
const [keyIdHeader, contextHeader, bucketKeyHeader] = [
  `${sse}-aws-kms-key-id`,
  `${sse}-context`,
  `${sse}-bucket-key-enabled`,
]

function customerHeaders(prefix: string): readonly [algorithm: string, key: string, md5: string] {
  return [`${prefix}-customer-algorithm`, `${prefix}-customer-key`, `${prefix}-customer-key-md5`]
}

const ownHeaders = customerHeaders(sse)
const sourceHeaders = customerHeaders('x-amz-copy-source-server-side-encryption')

function invalid(message: string): S3Error {
  return new S3Error('InvalidArgument', message, { fields: { ArgumentName: sse } })
}

/** The SSE-C key of the request's object, or of its copy source. */
export function customerKeyOf(request: Request, of: 'object' | 'source' = 'object'): Uint8Array | undefined {
  const [algorithm, encoded, md5] = (of === 'object' ? ownHeaders : sourceHeaders).map((name) => request.headers[name])
  if ((algorithm ?? encoded ?? md5) === undefined) return undefined
  if (!request.isTls && !request.isLoopback) throw invalid('A request with a customer-provided key must use HTTPS')
  if (algorithm === undefined || encoded === undefined || md5 === undefined) {
    throw invalid('A request with a customer-provided key needs the algorithm, the key and the MD5 of the key')
  }
  if (algorithm !== 'AES256') {
    throw new S3Error('InvalidEncryptionAlgorithmError', 'The encryption algorithm is not valid: use AES256')
  }
  const key = Buffer.from(encoded, 'base64')
  if (key.length !== keyBytes) throw invalid(`The customer-provided key must be ${keyBytes} bytes in base64`)
  if (createHash('md5').update(key).digest('base64') !== md5) {
    throw invalid('The calculated MD5 hash of the key did not match the hash that was provided')
  }
  return key
}

/** The key that a read brings. The encryption of a stored object cannot be chosen. */
export function readingKeyOf(request: Request): Uint8Array | undefined {
  if (request.headers[sse] !== undefined) throw invalid(`${sse} is not supported for this operation`)
  return customerKeyOf(request)
}

/** Go's clients send `null` for no context. */
function isContext(encoded: string): boolean {
  if (!/^[A-Za-z0-9+/]*={0,2}$/.test(encoded)) return false
  try {
    const context: unknown = JSON.parse(Buffer.from(encoded, 'base64').toString() || '{}')
    if (typeof context !== 'object' || Array.isArray(context)) return false
    return Object.values(context ?? {}).every((value) => typeof value === 'string')
  } catch {
    return false
  }
}

/** The context is checked and then dropped, because no key depends on it. */
function kmsKeyOf(headers: RequestHeaders): KmsKey {
  const keyId = headers[keyIdHeader] || defaultKmsName
  if (kmsNameOf(keyId) === undefined) throw invalid(`${keyIdHeader} must be ${kmsIdRule}`)
  if (!isContext(headers[contextHeader] ?? ''))
    throw invalid(`${contextHeader} must be a JSON object of texts, in base64`)
  return { keyId, bucketKey: headers[bucketKeyHeader]?.toLowerCase() === 'true' }
}

/** The encryption that a write asks for. Undefined leaves the choice to the bucket. */
export function encryptionOf(request: Request): Encryption | undefined {
  const method = request.headers[sse]
  const customerKey = customerKeyOf(request)
  if (method !== undefined && customerKey !== undefined) {
    throw invalid(`A customer-provided key cannot be combined with ${sse}`)
  }
  if (method === 'aws:kms') return { kms: kmsKeyOf(request.headers) }
  if (method === 'aws:kms:dsse') throw new S3Error('NotImplemented', 'DSSE-KMS is not supported: use aws:kms')
  if (method !== undefined && method !== 'AES256') throw invalid('The encryption method specified is not supported')
  if ((request.headers[keyIdHeader] ?? request.headers[contextHeader]) !== undefined)
    throw invalid(`A KMS key needs ${sse}: aws:kms`)
  if (customerKey !== undefined) return { customerKey }
  return method === undefined ? undefined : 'cluster'
}

/** MinIO answers with an ARN. Other stores repeat the id as it was given. */
async function kmsHeadersOf(call: Pick<S3Call, 'bucket'>, { keyId, bucketKey }: KmsKey): Promise<Headers> {
  const addsPrefix = kmsNameOf(keyId) === keyId && (await call.bucket()).config.minioCompatible
  return {
    [sse]: 'aws:kms',
    [keyIdHeader]: addsPrefix ? minioKmsPrefix + keyId : keyId,
    ...(bucketKey === true && { [bucketKeyHeader]: 'true' }),
  }
}

/** The cluster keeps no MD5 of a customer's key, so the answer repeats the request's. */
export async function encryptionHeaders(
  call: Pick<S3Call, 'headers' | 'bucket'>,
  { encryption, kms }: Pick<ObjectHead, 'encryption' | 'kms'>,
): Promise<Headers> {
  if (encryption === undefined) return {}
  if (kms !== undefined) return kmsHeadersOf(call, kms)
  const [algorithm, , md5] = ownHeaders
  return encryption === 'cluster' ? { [sse]: 'AES256' } : { [algorithm]: 'AES256', [md5]: call.headers[md5] }
}
