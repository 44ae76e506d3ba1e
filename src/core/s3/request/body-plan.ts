/** Reads from a request's headers how its body is framed and which digests it must have. */

import type { ChecksumAlgorithm } from '../../../model/objects/attributes.ts'
import { S3Error } from '../errors.ts'
import { checksumAlgorithmOf, checksumFieldOf, checksumPrefix } from './checksums.ts'
import type { HeaderValues, RequestHead } from './head.ts'

export interface BodyPlan {
  readonly framing: 'plain' | 'signed-chunks' | 'unsigned-chunks'
  /** The decoded size, if the request states it. */
  readonly size: number | undefined
  /** Hex. */
  readonly sha256: string | undefined
  /** Base64. */
  readonly md5: string | undefined
  readonly algorithm: ChecksumAlgorithm | undefined
  /** The value of a checksum header. */
  readonly checksum: string | undefined
  /** The name of the trailer that brings the checksum. */
  readonly trailer: string | undefined
}

export const unsignedPayload = 'UNSIGNED-PAYLOAD'
const framings: ReadonlyMap<string, BodyPlan['framing']> = new Map([
  [unsignedPayload, 'plain'],
  ['STREAMING-AWS4-HMAC-SHA256-PAYLOAD', 'signed-chunks'],
  ['STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER', 'signed-chunks'],
  ['STREAMING-UNSIGNED-PAYLOAD-TRAILER', 'unsigned-chunks'],
])
const emptyChecksums: Readonly<Record<ChecksumAlgorithm, string>> = {
  CRC32: 'AAAAAA==',
  CRC32C: 'AAAAAA==',
  CRC64NVME: 'AAAAAAAAAAA=',
  SHA1: '2jmj7l5rSw0yVb/vlWAYkK/YBwk=',
  SHA256: '47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=',
  SHA512: 'z4PhNX7vuL3xVChQ1m2AB9Yg5AULVxXcg/SpIdNs6c5H0NE8XYXysP+DGNKHfuwvY7kxvUdBeoGlODJ6+SfaPg==',
  MD5: '1B2M2Y8AsgTpgAmY7PhCfg==',
  XXHASH64: '70bbN1HY6Zk=',
  XXHASH3: 'LQaABTjTlMI=',
  XXHASH128: 'maoG0wFHmNhgAcMkRo1Jfw==',
}

function sizeOf(headers: HeaderValues, name: string): number | undefined {
  const text = headers[name]
  if (text === undefined) return undefined
  if (/^\d{1,15}$/.test(text)) return Number(text)
  throw new S3Error('InvalidArgument', `${name} is not a size.`, {
    fields: { ArgumentName: name, ArgumentValue: text },
  })
}

type ChecksumPlan = Pick<BodyPlan, 'algorithm' | 'checksum' | 'trailer'>

function checksumPlan(headers: HeaderValues, query: RequestHead['query']): ChecksumPlan {
  const trailer = headers['x-amz-trailer']?.toLowerCase() || undefined
  if (trailer?.startsWith(checksumPrefix) === false) {
    throw new S3Error('InvalidRequest', 'The value specified in the x-amz-trailer header is not supported')
  }
  const name = checksumFieldOf(headers, trailer)
  const announced = headers['x-amz-sdk-checksum-algorithm']
  const named = announced === undefined ? undefined : checksumAlgorithmOf(announced)
  if (name === undefined) return { algorithm: named, checksum: undefined, trailer }
  const algorithm = checksumAlgorithmOf(name.slice(checksumPrefix.length))
  const checksum = headers[name]
  // The JS SDK presigns a put without its body, and writes the checksum of no bytes into the URL.
  if (checksum === emptyChecksums[algorithm] && query.get(name) === checksum) {
    return { algorithm: undefined, checksum: undefined, trailer }
  }
  if (checksum !== undefined && !/^[A-Za-z0-9+/]+={0,2}$/.test(checksum)) {
    throw new S3Error('InvalidRequest', `Value for ${name} header is invalid.`)
  }
  return { algorithm, checksum, trailer }
}

const noChecksum: ChecksumPlan = { algorithm: undefined, checksum: undefined, trailer: undefined }

/** `hasOwnChecksum` is false if the checksum headers describe something else than this body. */
export function planBody(headers: HeaderValues, query: RequestHead['query'], hasOwnChecksum: boolean): BodyPlan {
  const hash = headers['x-amz-content-sha256'] ?? unsignedPayload
  const isHash = /^[0-9a-fA-F]{64}$/.test(hash)
  const framing = isHash ? 'plain' : framings.get(hash)
  if (framing === undefined) {
    const message = `x-amz-content-sha256 must be ${[...framings.keys()].join(', ')} or a valid sha256 value.`
    const fields = { ArgumentName: 'x-amz-content-sha256', ArgumentValue: hash }
    throw new S3Error('InvalidArgument', message, { fields })
  }
  const size = sizeOf(headers, framing === 'plain' ? 'content-length' : 'x-amz-decoded-content-length')
  if (size === undefined && framing !== 'plain') {
    throw new S3Error('MissingContentLength', 'You must provide the x-amz-decoded-content-length header.')
  }
  const md5 = headers['content-md5']
  if (md5 !== undefined && !/^[A-Za-z0-9+/]{22}==$/.test(md5)) {
    throw new S3Error('InvalidDigest', 'The Content-MD5 you specified was invalid.', { fields: { 'Content-MD5': md5 } })
  }
  const { algorithm, checksum, trailer } = hasOwnChecksum ? checksumPlan(headers, query) : noChecksum
  if (trailer !== undefined && framing === 'plain') {
    throw new S3Error('InvalidRequest', 'x-amz-trailer needs a STREAMING value in x-amz-content-sha256.')
  }
  return { framing, size, sha256: isHash ? hash.toLowerCase() : undefined, md5, algorithm, checksum, trailer }
}
