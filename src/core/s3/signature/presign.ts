/** Makes a SigV4 URL with which anyone can make one kind of request until it expires. */

import type { Credentials } from '../../../model/access/security.ts'
import { StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import { unsignedPayload } from '../request/body-plan.ts'
import { uriEncode } from '../request/uri.ts'
import { canonicalQuery, type Hashing, Signer, v4Algorithm } from './signer.ts'
import { expiresSecondsMax, formatAmzDate } from './times.ts'

export const regionDefault = 'us-east-1'

export interface PresignRequest {
  /** `http://HOST[:PORT]` or `https://HOST[:PORT]`, as the holder of the URL will reach the gateway. */
  readonly endpoint: string
  /** Default GET. */
  readonly method?: string | undefined
  readonly bucket: string
  readonly key: string
  /** Further parameters, such as `versionId`. */
  readonly query?: Readonly<Record<string, string>> | undefined
  readonly credentials: Credentials
  readonly region?: string | undefined
  readonly nowMs: number
  readonly expiresSeconds: number
}

/** `hashing` is node:crypto. Throws INVALID_ARGUMENT. */
export function presignUrl(hashing: Hashing, request: PresignRequest): string {
  const { endpoint, method = 'GET', bucket, key, credentials, region = regionDefault, expiresSeconds } = request
  const [, scheme, name, port] =
    /^(https?):\/\/([\w.-]+|\[[\da-f:.]+\])(?::(\d+))?\/?$/.exec(endpoint.toLowerCase()) ?? []
  if (name === undefined) {
    throw new StoreError('INVALID_ARGUMENT', `${quote(endpoint)} is not an S3 endpoint: write http[s]://HOST[:PORT]`)
  }
  if (!Number.isInteger(expiresSeconds) || expiresSeconds < 1 || expiresSeconds > expiresSecondsMax) {
    throw new StoreError('INVALID_ARGUMENT', 'a presigned link must last from 1 second to 7 days')
  }
  // Browsers leave the default port out of the Host header.
  const host = port === undefined || port === (scheme === 'https' ? '443' : '80') ? name : `${name}:${port}`
  const amzDate = formatAmzDate(request.nowMs)
  const scope = `${amzDate.slice(0, 8)}/${region}/s3/aws4_request`
  const query = canonicalQuery(
    Object.entries({
      ...request.query,
      'X-Amz-Algorithm': v4Algorithm,
      'X-Amz-Credential': `${credentials.accessKeyId}/${scope}`,
      'X-Amz-Date': amzDate,
      ...(credentials.sessionToken && { 'X-Amz-Security-Token': credentials.sessionToken }),
      'X-Amz-Expires': String(expiresSeconds),
      'X-Amz-SignedHeaders': 'host',
    }),
  )
  // A browser removes the segments `.` and `..` from a path, unless the slashes around them are encoded.
  const path = `/${bucket}/${uriEncode(key, !/(^|\/)\.\.?(\/|$)/.test(key))}`
  const signer = new Signer(hashing)
  const hash = signer.sha256(`${method}\n${path}\n${query}\nhost:${host}\n\nhost\n${unsignedPayload}`)
  const text = `${v4Algorithm}\n${amzDate}\n${scope}\n${hash}`
  const signature = signer.signV4(signer.key(credentials.secretAccessKey, scope), text)
  return `${scheme}://${host}${path}?${query}&X-Amz-Signature=${signature}`
}

/** How long a link works that is asked for `seconds`. It ends with the key that signs it. */
export function linkSeconds(seconds: number, nowMs: number, keyExpiresMs: number | undefined): number {
  return keyExpiresMs === undefined
    ? seconds
    : Math.min(seconds, Math.max(1, Math.floor((keyExpiresMs - nowMs) / 1000)))
}
