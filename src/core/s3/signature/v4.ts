/**
 * Signature Version 4, in the Authorization header or in a presigned URL. Any region is accepted.
 *
 * Invariant: the host and every `x-amz-*` header of an accepted request are signed.
 */

import { withLastResult } from '../../../base/memo/last-result.ts'
import { S3Error, type S3ErrorCode } from '../errors.ts'
import type { ChunkVerifier } from '../request/aws-chunked.ts'
import { unsignedPayload } from '../request/body-plan.ts'
import { mayRepeatParameters, type RequestHead } from '../request/head.ts'
import { uriEncode } from '../request/uri.ts'
import { type Claim, keyIdOfHeader, mismatch } from './claim.ts'
import { canonicalQuery, emptySha256, encodingsOf, type Signer, v4Algorithm } from './signer.ts'
import { checkedRequestTime, checkExpiry, expiresSecondsMax, formatAmzDate, parseAmzDate, skewMsMax } from './times.ts'

export interface Credential {
  readonly accessKeyId: string
  readonly scope: string
}

interface Signed extends Credential {
  readonly place: Claim['place']
  readonly amzDate: string
  readonly signedMs: number
  readonly signedHeaders: string
  readonly payloadHash: string
  readonly signature: string
}

/** Throws an error with `code` unless `text` is a credential for `service` and for the day of `amzDate`. */
export function parseCredential(text: string, amzDate: string, code: S3ErrorCode, service = 's3'): Credential {
  const match = /^(.+?)\/((\d{8})\/[^/]{0,64}\/([^/]{1,64})\/aws4_request)$/.exec(text)
  if (match === null) {
    throw new S3Error(code, 'The credential is malformed; expecting "<YOUR-AKID>/YYYYMMDD/REGION/s3/aws4_request".')
  }
  if (match[4] !== service) {
    if (code !== 'AuthorizationHeaderMalformed' || service !== 's3') {
      throw new S3Error(code, `The credential is not for the service "${service}".`)
    }
    throw new S3Error('NotImplemented', `This endpoint serves only s3, not the service "${match[4]}".`)
  }
  if (!amzDate.startsWith(match[3] as string)) {
    throw new S3Error(code, 'Invalid credential date. Date is not the same as X-Amz-Date.')
  }
  return { accessKeyId: match[1] as string, scope: match[2] as string }
}

const namesOf = withLastResult((signedHeaders: string): readonly string[] => signedHeaders.split(';'))

function canonicalHeaders({ headers }: RequestHead, signedHeaders: string): string {
  const names = namesOf(signedHeaders)
  let unsigned = names.includes('host') ? undefined : 'host'
  for (const name in headers) {
    // The payload hash is signed in a line of its own.
    if (name.startsWith('x-amz-') && name !== 'x-amz-content-sha256' && !names.includes(name)) unsigned = name
  }
  if (unsigned !== undefined) {
    const message = 'There were headers present in the request which were not signed'
    throw new S3Error('AccessDenied', message, { fields: { HeadersNotSigned: unsigned } })
  }
  let text = ''
  for (const name of names) {
    // A proxy such as nginx answers Expect itself and removes it. The header has only one defined value.
    const value = headers[name] ?? (name === 'expect' ? '100-continue' : '')
    text += `${name}:${/ {2}|\t/.test(value) ? value.replaceAll(/[ \t]+/g, ' ') : value}\n`
  }
  return text
}

class V4Claim implements Claim {
  readonly version = 4
  readonly accessKeyId: string
  readonly place: Claim['place']
  readonly signedMs: number
  readonly #head: RequestHead
  readonly #signed: Signed

  constructor(head: RequestHead, signed: Signed) {
    this.accessKeyId = signed.accessKeyId
    this.place = signed.place
    this.signedMs = signed.signedMs
    this.#head = head
    this.#signed = signed
  }

  get signedHeaders(): string {
    return this.#signed.signedHeaders
  }

  verify(signer: Signer, secret: string): void {
    const { method, path, rawPath, pairs } = this.#head
    const { amzDate, scope, signedHeaders, payloadHash, signature } = this.#signed
    const key = signer.key(secret, scope)
    const signedPairs = this.place === 'header' ? pairs : pairs.filter(([name]) => name !== 'X-Amz-Signature')
    const query = canonicalQuery(signedPairs)
    const rest = `${canonicalHeaders(this.#head, signedHeaders)}\n${signedHeaders}\n${payloadHash}`
    const canonicalPath = uriEncode(path, true)
    let shown: Record<string, string> | undefined
    const targets = [`${canonicalPath}\n${query}`]
    // Some clients sign the path as they send it. Both spellings name the same key.
    if (canonicalPath !== rawPath) targets.push(`${rawPath}\n${query}`)
    // minio-go does not sort the values of a repeated parameter.
    if (mayRepeatParameters(this.#head)) targets.push(`${canonicalPath}\n${canonicalQuery(signedPairs, false)}`)
    for (const target of targets) {
      const request = `${method}\n${target}\n${rest}`
      for (const encoding of encodingsOf(request)) {
        const text = `${v4Algorithm}\n${amzDate}\n${scope}\n${signer.sha256(request, encoding)}`
        if (signer.matches(signer.signV4(key, text), signature)) return
        shown ??= { StringToSign: text, SignatureProvided: signature, CanonicalRequest: request }
      }
    }
    throw mismatch(this.accessKeyId, shown ?? {})
  }

  chunks(signer: Signer, secret: string): ChunkVerifier {
    const { amzDate, scope } = this.#signed
    const key = signer.key(secret, scope)
    let previous = this.#signed.signature
    let hash = signer.hashing.createHash('sha256')
    const check = (kind: string, hashes: string, signature: string): void => {
      const text = `${v4Algorithm}-${kind}\n${amzDate}\n${scope}\n${previous}\n${hashes}`
      if (!signer.matches(signer.signV4(key, text), signature)) {
        throw mismatch(this.accessKeyId, { StringToSign: text, SignatureProvided: signature })
      }
      previous = signature
    }
    return {
      update: (data) => void hash.update(data),
      endChunk: (signature) => {
        check('PAYLOAD', `${emptySha256}\n${hash.digest('hex')}`, signature)
        hash = signer.hashing.createHash('sha256')
      },
      checkTrailer: (text, signature) => check('TRAILER', signer.sha256(text), signature),
    }
  }
}

/** Without the header, only a request without a body has a known hash. curl before version 8 leaves it out. */
function payloadHashOf({ headers }: RequestHead): string {
  const hash = headers['x-amz-content-sha256']
  if (hash !== undefined) return hash
  if ((headers['content-length'] ?? '0') === '0' && headers['transfer-encoding'] === undefined) return emptySha256
  throw new S3Error('InvalidRequest', 'Missing required header for this request: x-amz-content-sha256')
}

const usualAuthorization =
  /^AWS4-HMAC-SHA256 Credential=([^ ,]*\/aws4_request), ?SignedHeaders=([^ ,]+), ?Signature=([^ ,]+)$/

/** The credential, the signed headers and the signature. */
function partsOf(authorization: string): readonly (string | undefined)[] {
  const usual = usualAuthorization.exec(authorization)
  if (usual !== null) return [usual[1], usual[2], usual[3]]
  // A key id may have spaces and commas, so the credential ends with its scope.
  const [whole = '', credential] = /[ ,]Credential=(.*?\/aws4_request(?![^ ,])|.*)/s.exec(authorization) ?? []
  let signedHeaders: string | undefined
  let signature: string | undefined
  for (const part of authorization.replace(whole, '').split(/[ ,]+/)) {
    const value = part.slice(part.indexOf('=') + 1)
    if (part.startsWith('SignedHeaders=')) signedHeaders = value
    else if (part.startsWith('Signature=')) signature = value
  }
  return [credential, signedHeaders, signature]
}

export function headerClaimV4(head: RequestHead, authorization: string, nowMs: number): Claim {
  const [credential, signedHeaders, signature] = partsOf(authorization)
  if (!credential || !signedHeaders || !signature) {
    const message = 'The authorization header is malformed; it needs Credential, SignedHeaders and Signature.'
    throw new S3Error('AuthorizationHeaderMalformed', message)
  }
  const time = head.headers['x-amz-date'] ?? head.headers['date']
  const signedMs = checkedRequestTime(time, nowMs)
  const amzDate = time?.length === 16 ? time : formatAmzDate(signedMs)
  const { accessKeyId: raw, scope } = parseCredential(credential, amzDate, 'AuthorizationHeaderMalformed', head.service)
  const accessKeyId = keyIdOfHeader(raw)
  const payloadHash = payloadHashOf(head)
  const place = 'header'
  return new V4Claim(head, { accessKeyId, scope, place, amzDate, signedMs, signedHeaders, payloadHash, signature })
}

export function queryClaimV4(head: RequestHead, nowMs: number): Claim {
  const code = 'AuthorizationQueryParametersError'
  const required = (name: string): string => {
    const value = head.query.get(`X-Amz-${name}`)
    if (value) return value
    throw new S3Error(code, `Query-string authentication version 4 requires the parameter X-Amz-${name}.`)
  }
  if (required('Algorithm') !== v4Algorithm) throw new S3Error(code, `X-Amz-Algorithm only supports "${v4Algorithm}"`)
  const amzDate = required('Date')
  const signedMs = parseAmzDate(amzDate)
  if (!(signedMs >= 0))
    throw new S3Error(code, "X-Amz-Date must be in the ISO8601 Long Format \"yyyyMMdd'T'HHmmss'Z'\"")
  const expires = required('Expires')
  if (!/^\d+$/.test(expires) || Number(expires) > expiresSecondsMax) {
    throw new S3Error(code, `X-Amz-Expires must be a number of seconds from 0 to ${expiresSecondsMax}, which is a week`)
  }
  const signed: Signed = {
    ...parseCredential(required('Credential'), amzDate, code, head.service),
    place: 'query',
    amzDate,
    signedMs,
    signedHeaders: required('SignedHeaders'),
    payloadHash: head.headers['x-amz-content-sha256'] ?? head.query.get('X-Amz-Content-Sha256') ?? unsignedPayload,
    signature: required('Signature'),
  }
  if (signedMs > nowMs + skewMsMax) throw new S3Error('AccessDenied', 'Request is not valid yet')
  checkExpiry(signedMs + Number(expires) * 1000, nowMs)
  return new V4Claim(head, signed)
}
