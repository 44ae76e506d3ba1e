/** The headers of server-side encryption: SSE-S3 uses the cluster's key, and SSE-C a key that the client sends. */

import { createHash } from 'node:crypto'
import { S3Error } from '../../../../core/s3/errors.ts'
import type { RequestHeaders } from '../../../../core/s3/objects/header-text.ts'
import type { Encryption, ObjectHead } from '../../../../sdk/api/object-types.ts'
import type { S3Call } from '../../call.ts'

type Request = Pick<S3Call, 'headers' | 'isTls' | 'isLoopback'>

const sse = 'x-amz-server-side-encryption'
const keyBytes = 32
const kmsHeaders = [`${sse}-aws-kms-key-id`, `${sse}-context`]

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

/** The encryption that a write asks for. Undefined leaves the choice to the bucket. */
export function encryptionOf(request: Request): Encryption | undefined {
  const method = request.headers[sse]
  const customerKey = customerKeyOf(request)
  if (method !== undefined && customerKey !== undefined) {
    throw invalid(`A customer-provided key cannot be combined with ${sse}`)
  }
  if (method?.startsWith('aws:kms')) throw new S3Error('NotImplemented', 'KMS is not supported: use AES256')
  if (method !== undefined && method !== 'AES256') throw invalid('The encryption method specified is not supported')
  if (kmsHeaders.some((name) => request.headers[name] !== undefined)) throw invalid(`A KMS key needs ${sse}: aws:kms`)
  if (customerKey !== undefined) return { customerKey }
  return method === undefined ? undefined : 'cluster'
}

/** The cluster keeps no MD5 of a customer's key, so the answer repeats the request's. */
export function encryptionHeaders(
  request: RequestHeaders,
  encryption: ObjectHead['encryption'],
): Record<string, string | undefined> {
  if (encryption === undefined) return {}
  const [algorithm, , md5] = ownHeaders
  return encryption === 'cluster' ? { [sse]: 'AES256' } : { [algorithm]: 'AES256', [md5]: request[md5] }
}
