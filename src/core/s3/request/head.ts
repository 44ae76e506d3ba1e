/** Reads a request's line and headers: which bucket and key it names, and who sent it over which transport. */

import { utf8Length } from '../../../base/bytes.ts'
import { forwardedSender, lastOf } from '../../../model/endpoint/forwarded.ts'
import { keyBytesMax } from '../../../model/names.ts'
import { S3Error } from '../errors.ts'
import { decodePath, parseQuery, type QueryPair, rawText } from './uri.ts'

/** Names in lower case. Values hold one byte in each character. */
export type HeaderValues = Readonly<Record<string, string | undefined>>

export interface RawHead {
  readonly method: string
  /** The path and query, still encoded. */
  readonly target: string
  /** Names and values in turn. */
  readonly rawHeaders: readonly string[]
  /** The peer's IP address. */
  readonly from: string
  readonly isTls: boolean
  /** Such as `1.3`, if it is known. */
  readonly tlsVersion?: string | undefined
}

export interface Site {
  /** In lower case. `BUCKET.DOMAIN` names a bucket. */
  readonly domains: readonly string[]
  readonly isTrustedProxy: (address: string) => boolean
}

export interface RequestHead {
  readonly method: string
  readonly rawPath: string
  readonly path: string
  readonly pairs: readonly QueryPair[]
  readonly query: ReadonlyMap<string, string>
  /** `host` is the one that the client used. The bucket and the signature are both taken from it. */
  readonly headers: HeaderValues
  readonly bucket: string
  readonly key: string
  readonly isVirtualHost: boolean
  /** The service that a signature must name. Default `s3`. */
  readonly service?: 'sts'
  readonly sourceIp: string
  readonly isTls: boolean
  /** Such as `1.3`, if it is known. */
  readonly tlsVersion?: string | undefined
}

const noQuery: ReadonlyMap<string, string> = new Map()

/** Repeated headers are joined with a bare comma, as both signature versions do. */
function headersOf(raw: readonly string[]): Record<string, string | undefined> {
  const headers = Object.create(null) as Record<string, string | undefined>
  for (let at = 0; at < raw.length; at += 2) {
    const name = (raw[at] as string).toLowerCase()
    const before = headers[name]
    headers[name] = before === undefined ? raw[at + 1] : `${before},${raw[at + 1]}`
  }
  return headers
}

/** The longest domain decides, so that `s3.example.com` is not the bucket `s3` of `example.com`. */
function bucketOfHost(host: string, domains: readonly string[]): string | undefined {
  if (domains.length === 0) return undefined
  const name = host.toLowerCase().replace(/\.?(:\d*)?$/, '')
  let longest = ''
  for (const domain of domains) {
    if (domain.length > longest.length && (name === domain || name.endsWith(`.${domain}`))) longest = domain
  }
  return longest === '' ? undefined : name.slice(0, -longest.length - 1) || undefined
}

/** Throws InvalidURI, InvalidArgument or KeyTooLongError. */
export function readHead({ method, target, rawHeaders, from, isTls, tlsVersion }: RawHead, site: Site): RequestHead {
  const headers = headersOf(rawHeaders)
  // A client that takes the gateway for a forward proxy sends the whole URL.
  const local = target.startsWith('/') ? target : target.replace(/^https?:\/\/[^/?]*\/?/i, '/')
  if (!local.startsWith('/')) throw new S3Error('InvalidURI', "Couldn't parse the specified URI.")
  const queryAt = local.indexOf('?')
  const rawPath = queryAt < 0 ? local : local.slice(0, queryAt)
  const pairs = parseQuery(queryAt < 0 ? '' : local.slice(queryAt + 1))
  const path = decodePath(rawPath)
  const isProxied = site.isTrustedProxy(from)
  if (isProxied) headers['host'] = lastOf(headers['x-forwarded-host']) ?? headers['host']
  const peer = { sourceIp: from, isTls, tlsVersion }
  const sender = isProxied ? forwardedSender(peer, headers, site.isTrustedProxy) : peer
  const hosted = bucketOfHost(headers['host'] ?? '', site.domains)
  const keyAt = hosted === undefined ? path.indexOf('/', 1) : 0
  const bucket = hosted ?? (keyAt < 0 ? path.slice(1) : path.slice(1, keyAt))
  const key = keyAt < 0 ? '' : path.slice(keyAt + 1)
  if (bucket === '' && key !== '') throw new S3Error('InvalidURI', 'The path has a key but no bucket.')
  if (key.length * 3 > keyBytesMax && utf8Length(key) > keyBytesMax) {
    const fields = { Size: String(utf8Length(key)), MaxSizeAllowed: String(keyBytesMax) }
    throw new S3Error('KeyTooLongError', 'Your key is too long', { fields })
  }
  return {
    method,
    rawPath,
    path,
    pairs,
    query: pairs.length === 0 ? noQuery : queryOf(pairs, path),
    headers,
    bucket,
    key,
    isVirtualHost: hosted !== undefined,
    sourceIp: sender.sourceIp,
    isTls: sender.isTls,
    tlsVersion: sender.tlsVersion,
  }
}

/** These routes of MinIO's admin API read sets of names from the pairs. */
const routeWithSets = /^\/minio\/admin\/v\d\/(idp\/builtin\/policy-entities|list-access-keys-bulk)$/

/** MinIO's clients repeat the parameter of a set, and sign its values in the order given. */
export function mayRepeatParameters({ path, query }: Pick<RequestHead, 'path' | 'query'>): boolean {
  return query.has('events') || routeWithSets.test(path)
}

/** SigV4 sorts the values of a repeated parameter, so their order is not signed and must not decide anything. */
function queryOf(pairs: readonly QueryPair[], path: string): ReadonlyMap<string, string> {
  const query = new Map<string, string>()
  for (const [name, value] of pairs) {
    if (query.has(name) && /^(users?|group|policy)$/.test(name) && routeWithSets.test(path)) continue
    // MinIO's clients repeat `events`, which is a set.
    if (name === 'events' && query.has(name)) {
      query.set(name, `${query.get(name)},${value}`)
      continue
    }
    if ((query.get(name) ?? value) !== value) {
      throw new S3Error('InvalidArgument', 'A query parameter has several values.', { fields: { ArgumentName: name } })
    }
    query.set(name, value)
  }
  return query
}

/** False for a value that could end its header line, or that HTTP cannot carry. */
export function isHeaderValue(value: string): boolean {
  return !/[^\t -~\u0080-\u00ff]/.test(value)
}

export function isHeaderName(name: string): boolean {
  return /^[\w!#$%&'*+.^`|~-]+$/.test(name)
}

/**
 * The headers, and the `x-amz-*` parameters that stand for headers in a presigned URL. All values of one name must
 * agree, because a signature may cover only one of them.
 */
export function withQueryHeaders({ headers, pairs }: Pick<RequestHead, 'headers' | 'pairs'>): HeaderValues {
  let all: Record<string, string | undefined> | undefined
  for (const [given, text] of pairs) {
    if (!/^x-amz-/i.test(given)) continue
    const [name, value] = [given.toLowerCase(), rawText(text)]
    if (!isHeaderName(name) || !isHeaderValue(value)) {
      const fields = { ArgumentName: given }
      throw new S3Error('InvalidArgument', 'A query parameter cannot be used as a header.', { fields })
    }
    all ??= Object.assign(Object.create(null) as Record<string, string | undefined>, headers)
    if ((all[name] ??= value) !== value) {
      const fields = { ArgumentName: given }
      throw new S3Error('InvalidArgument', 'A query parameter and its header have different values.', { fields })
    }
  }
  return all ?? headers
}
