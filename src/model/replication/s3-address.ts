/** Where another S3 store is, and how requests name its buckets. */

import { StoreError } from '../errors.ts'

export const addressingStyles = ['path', 'virtual'] as const
export type AddressingStyle = (typeof addressingStyles)[number]

export interface S3Endpoint {
  /** `http://HOST[:PORT]` or `https://HOST[:PORT]`. */
  readonly origin: string
  /** Default: the one that the store names. */
  readonly region?: string | undefined
  /** `virtual` puts the bucket into the host name. Default: `virtual` for AWS, and otherwise `path`. */
  readonly style?: AddressingStyle | undefined
  /** PEM text. Default: the system's CAs. */
  readonly ca?: string | undefined
}

export interface S3Url {
  readonly origin: string
  /** Empty if the URL has no path. */
  readonly bucket: string
  /** As it was written, without decoding. Empty, or it ends with a slash. */
  readonly prefix: string
}

export function isS3Url(text: string): boolean {
  return /^https?:\/\//i.test(text)
}

/** Reads `http[s]://HOST[:PORT][/BUCKET[/PREFIX]]`. Throws USAGE, without the text, which may hold a secret. */
export function parseS3Url(text: string): S3Url {
  const at = /^(https?):\/\/([\w.-]+|\[[\da-f:.]+\])(?::(\d{1,5}))?(?:\/(?:(\w[\w.-]{0,254})(?:\/(.*))?)?)?$/is.exec(
    text,
  )
  if (at === null || Number(at[3] ?? 1) > 65_535) {
    throw new StoreError('USAGE', 'the S3 URL is not valid: write https://HOST[:PORT]/BUCKET, without a key or a query')
  }
  const [, scheme = '', host = '', port, bucket = '', path = ''] = at
  const prefix = path === '' || path.endsWith('/') ? path : `${path}/`
  const isDefaultPort = port === undefined || Number(port) === (scheme.length === 5 ? 443 : 80)
  return { origin: `${scheme}://${host}${isDefaultPort ? '' : `:${Number(port)}`}`.toLowerCase(), bucket, prefix }
}
