/** The values of the condition keys that an S3 request brings in its headers and its query. */

import { parseDate } from '../../core/auth/dates.ts'
import { createsObject, tagContext } from '../../core/auth/decide.ts'
import { copySourceAliases } from '../../core/auth/deny/effects.ts'
import { type CallFacts, type Context, contextOf, retentionContext } from '../../core/auth/request.ts'
import { knownConditionKeys } from '../../core/auth/vocabulary.ts'
import { unquoted } from '../../core/s3/objects/conditions.ts'
import type { S3Call } from '../s3/call.ts'

export interface RequestFacts extends Pick<S3Call, 'bucketName' | 'key' | 'headers' | 'query' | 'isTls' | 'nowMs'> {
  /** The client's IP address, without a port. */
  readonly sourceIp: string | undefined
  readonly tlsVersion?: string | undefined
  /** Undefined for an anonymous request. */
  readonly signature?:
    | { readonly version: 2 | 4; readonly place: 'header' | 'query' | 'form'; readonly ageMs?: number | undefined }
    | undefined
}

/** Each condition key with the header that it holds. */
const headerKeys: readonly (readonly [string, string])[] = [
  ...knownConditionKeys.filter((key) => key.startsWith('s3:x-amz-')).map((key) => [key, key.slice(3)] as const),
  ['aws:Referer', 'referer'],
  ['aws:UserAgent', 'user-agent'],
  ['s3:if-match', 'if-match'],
  ['s3:if-none-match', 'if-none-match'],
  ['s3:object-lock-mode', 'x-amz-object-lock-mode'],
  ['s3:object-lock-legal-hold', 'x-amz-object-lock-legal-hold'],
]
const keyOfHeader: ReadonlyMap<string, string> = new Map(headerKeys.map(([key, header]) => [header, key]))

const authTypes = { header: 'REST-HEADER', query: 'REST-QUERY-STRING', form: 'POST' } as const

/** An operation that takes tags or a lock from its body ignores their headers, so those must not satisfy a policy. */
function usedHeaders({ headers, query }: RequestFacts): RequestFacts['headers'] {
  if (!query.has('tagging') && !query.has('retention') && !query.has('legal-hold')) return headers
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !/^x-amz-(tagging|object-lock-)/.test(name)))
}

export function requestContext(
  request: RequestFacts,
  caller: Pick<CallFacts, 'user' | 'groups' | 'claims' | 'accessKeyId'> | undefined,
): Context {
  const { signature, nowMs, sourceIp, isTls, tlsVersion } = request
  const headers = usedHeaders(request)
  const context: Record<string, Context[string]> = contextOf({
    user: caller?.user,
    accessKeyId: caller?.accessKeyId,
    groups: caller?.groups,
    claims: caller?.claims,
    sourceIp,
    isTls,
    tlsVersion,
    nowMs,
  })
  for (const header in headers) {
    const key = keyOfHeader.get(header)
    if (key !== undefined && headers[header] !== undefined) context[key] = headers[header]
  }
  const source = headers['x-amz-copy-source']
  if (source !== undefined) context['s3:x-amz-copy-source'] = plainSource(source)
  const tagging = headers['x-amz-tagging']
  if (tagging !== undefined)
    Object.assign(context, tagContext('Request', Object.fromEntries(new URLSearchParams(tagging))))
  const until = headers['x-amz-object-lock-retain-until-date']
  const untilMs = until === undefined ? Number.NaN : parseDate(until)
  if (!Number.isNaN(untilMs)) Object.assign(context, retentionContext(untilMs, nowMs))
  if (signature === undefined) return context
  context['s3:authType'] = authTypes[signature.place]
  context['s3:signatureversion'] = signature.version === 4 ? 'AWS4-HMAC-SHA256' : 'AWS'
  context['s3:signatureAge'] = signature.ageMs?.toFixed(0)
  return context
}

/** The values that a request implies by leaving something out. Undefined if there are none. */
export function requestAliases({ headers, signature }: RequestFacts): Context | undefined {
  const source = headers['x-amz-copy-source']
  const isPresigned = signature !== undefined && signature.place !== 'header'
  const isUnsigned =
    isPresigned || signature?.version === 2 || headers['x-amz-content-sha256']?.includes('-UNSIGNED-') === true
  if (source === undefined && !isUnsigned) return undefined
  const [, bucket = '', key = '', versionId] =
    /^([^/]*)\/(.*?)(?:\?versionId=([^?]*))?$/s.exec(plainSource(source ?? '')) ?? []
  return {
    ...(source !== undefined && {
      ...copySourceAliases(bucket, key, versionId),
      's3:x-amz-metadata-directive': headers['x-amz-metadata-directive'] ?? 'COPY',
    }),
    ...(isUnsigned && { 's3:x-amz-content-sha256': 'UNSIGNED-PAYLOAD' }),
    // SigV2 does not say when a URL or a form was signed.
    ...(isPresigned && signature.ageMs === undefined && { 's3:signatureAge': String(Number.MAX_SAFE_INTEGER) }),
  }
}

/** The keys of a write. Only `If-None-Match: *` keeps it from replacing an object, so no other value counts. */
export function writeContext({ headers }: RequestFacts): Context {
  const noneMatch = headers['if-none-match']
  return noneMatch === undefined || unquoted(noneMatch) === '*'
    ? createsObject
    : { ...createsObject, 's3:if-none-match': undefined }
}

/** The keys of a listing. An absent prefix is the empty one, as in a native listing. */
export function listingContext({ query }: RequestFacts): Context {
  const limit = Number(query.get(query.has('uploads') ? 'max-uploads' : 'max-keys') || 1000)
  return {
    's3:prefix': query.get('prefix') ?? '',
    's3:delimiter': query.get('delimiter') ?? '',
    's3:max-keys': String(limit),
  }
}

/** One spelling for each source, so that an escape or a leading slash cannot evade a Deny. */
function plainSource(source: string): string {
  try {
    return decodeURIComponent(source).replace(/^\//, '')
  } catch {
    return source
  }
}
