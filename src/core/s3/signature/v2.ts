/**
 * Signature Version 2, in the Authorization header or in a presigned URL.
 *
 * Invariant: every subresource is signed, also those that are newer than SigV2. Otherwise the holder of a URL for a put
 * could append `?retention`.
 */

import { S3Error } from '../errors.ts'
import { type HeaderValues, type RequestHead, withQueryHeaders } from '../request/head.ts'
import { subresources } from '../request/subresources.ts'
import { rawText } from '../request/uri.ts'
import { type Claim, keyIdOfHeader, mismatch } from './claim.ts'
import { encodingsOf } from './signer.ts'
import { checkedRequestTime, checkExpiry } from './times.ts'

const overrides = [
  'cache-control',
  'content-disposition',
  'content-encoding',
  'content-language',
  'content-type',
  'expires',
]
const signedParameters: ReadonlySet<string> = new Set([
  ...subresources,
  ...overrides.map((name) => `response-${name}`),
  'partNumber',
  'select-type',
  'versionId',
])

/** The spellings of the request's resource that clients sign. */
function resourcesOf({ rawPath, bucket, key, isVirtualHost, query }: RequestHead): string[] {
  const parameters = [...query.keys()]
    .filter((name) => signedParameters.has(name))
    .sort()
    .map((name) => (query.get(name) === '' ? name : `${name}=${rawText(query.get(name) ?? '')}`))
  const suffix = parameters.length === 0 ? '' : `?${parameters.join('&')}`
  const path = isVirtualHost ? `/${bucket}${rawPath}` : rawPath
  // botocore signs `/bucket/` and sends `/bucket`.
  const paths = bucket !== '' && key === '' && !path.endsWith('/') ? [path, `${path}/`] : [path]
  return paths.map((one) => one + suffix)
}

type Signed = Pick<Claim, 'accessKeyId' | 'place' | 'signedMs'> & { readonly signature: string }

function claimOf(head: RequestHead, headers: HeaderValues, date: string, { signature, ...facts }: Signed): Claim {
  return {
    ...facts,
    version: 2,
    verify: (signer, secret) => {
      const amz = Object.keys(headers).filter((name) => name.startsWith('x-amz-'))
      const lines = [head.method, headers['content-md5'] ?? '', headers['content-type'] ?? '', date]
      lines.push(...amz.sort().map((name) => `${name}:${headers[name]}`))
      const texts = resourcesOf(head).map((resource) => `${lines.join('\n')}\n${resource}`)
      const isSigned = (text: string): boolean =>
        encodingsOf(text).some((encoding) => signer.matches(signer.signV2(secret, text, encoding), signature))
      if (texts.some(isSigned)) return
      throw mismatch(facts.accessKeyId, { StringToSign: texts[0] ?? '', SignatureProvided: signature })
    },
  }
}

export function headerClaimV2(head: RequestHead, authorization: string, nowMs: number): Claim {
  const [, accessKeyId, signature] = /^AWS (.+):([^\s:]+)$/.exec(authorization) ?? []
  if (accessKeyId === undefined || signature === undefined) {
    const message = 'AWS authorization header is invalid. Expected AwsAccessKeyId:signature'
    throw new S3Error('InvalidArgument', message, { fields: { ArgumentName: 'Authorization' } })
  }
  const { 'x-amz-date': amzDate, date } = head.headers
  const signedMs = checkedRequestTime(amzDate ?? date, nowMs)
  const signed: Signed = { accessKeyId: keyIdOfHeader(accessKeyId), signature, signedMs, place: 'header' }
  return claimOf(head, withQueryHeaders(head), amzDate === undefined ? (date ?? '') : '', signed)
}

export function queryClaimV2(head: RequestHead, nowMs: number): Claim {
  const [accessKeyId, signature, expires] = ['AWSAccessKeyId', 'Signature', 'Expires'].map((name) =>
    head.query.get(name),
  )
  if (!accessKeyId || !signature || !expires) {
    const message = 'Query-string authentication requires the Signature, Expires and AWSAccessKeyId parameters'
    throw new S3Error('AccessDenied', message)
  }
  if (!/^-?\d{1,12}$/.test(expires)) throw new S3Error('AccessDenied', 'Invalid date (should be seconds since epoch)')
  checkExpiry(Number(expires) * 1000, nowMs)
  const signed: Signed = { accessKeyId, signature, signedMs: undefined, place: 'query' }
  return claimOf(head, withQueryHeaders(head), expires, signed)
}
