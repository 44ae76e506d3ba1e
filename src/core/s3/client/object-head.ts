/** Reads what the response to a GET or HEAD says about an object. */

import { type Checksum, checksumAlgorithms, type Retention } from '../../../model/objects/attributes.ts'
import { type RequestHeaders, textOfHeader } from '../objects/header-text.ts'
import type { Described } from '../objects/metadata.ts'
import { parseHttpDate } from '../signature/times.ts'
import { retentionOf } from './attributes.ts'
import { invalidAnswer, unquoted } from './document.ts'

export interface ObjectHead extends Described {
  /** Of the whole object. A store that sends no Content-Range for a part gives the part's size. */
  readonly size: number
  /** The bytes that this response covers, which for a range or a part are not all. */
  readonly offset: number
  readonly length: number
  /** Without quotes. */
  readonly etag: string
  /** The ETag need not be a digest of the bytes, even if it looks like one. */
  readonly hasOpaqueEtag: boolean
  readonly versionId: string | undefined
  /** In whole seconds. Listings are more exact. */
  readonly modifiedMs: number
  /** `AES256`, `aws:kms`, `aws:kms:dsse`, or `customer` for SSE-C. */
  readonly encryption: string | undefined
  readonly checksum: Checksum | undefined
  readonly storageClass: string | undefined
  /** Most stores send it only if the request names a part. */
  readonly parts: number | undefined
  /** A store omits these three if the key may not read them, so undefined does not prove that there is none. */
  readonly tagCount: number | undefined
  readonly retention: Retention | undefined
  readonly legalHold: boolean | undefined
  /** The number of metadata entries that the store could not send as headers. */
  readonly missingMetadata: number
  /** All headers of the response. */
  readonly raw: RequestHeaders
}

const metadataPrefix = 'x-amz-meta-'
const storedHeaders = ['cache-control', 'content-disposition', 'content-encoding', 'content-language', 'expires']
const checksumHeaders = checksumAlgorithms.map((name) => [name, `x-amz-checksum-${name.toLowerCase()}`] as const)

function countOf(text: string | undefined): number | undefined {
  return text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : undefined
}

function checksumOf(raw: RequestHeaders): Checksum | undefined {
  for (const [algorithm, header] of checksumHeaders) {
    const value = raw[header]
    if (!value) continue
    const isComposite = raw['x-amz-checksum-type'] === 'COMPOSITE' || value.includes('-')
    return { algorithm, type: isComposite ? 'COMPOSITE' : 'FULL_OBJECT', value }
  }
  return undefined
}

/** Unlike `describedBy`, it applies no limit: the caller must see what does not fit. */
function describedOf(raw: RequestHeaders): Described {
  const metadata: [string, string][] = []
  let headers: Record<string, string> | undefined
  for (const name in raw) {
    const value = raw[name] ?? ''
    if (name.startsWith(metadataPrefix)) metadata.push([name.slice(metadataPrefix.length), textOfHeader(value)])
    else if (value !== '' && storedHeaders.includes(name)) headers = { ...headers, [name]: textOfHeader(value) }
  }
  return { contentType: textOfHeader(raw['content-type'] ?? ''), metadata: Object.fromEntries(metadata), headers }
}

/** GCS has no MD5 of an object that was composed or sent in parts. R2 has one for multipart uploads since June 2023. */
function hasOpaqueEtag(raw: RequestHeaders): boolean {
  if (raw['x-goog-component-count'] !== undefined || raw['x-goog-hash']?.includes('md5=') === false) return true
  return raw['server'] === 'cloudflare' && raw['etag']?.includes('-') === true
}

/** Throws CORRUPT. */
export function readObjectHead(raw: RequestHeaders): ObjectHead {
  const range = /^bytes (\d{1,15})-(\d{1,15})\/(\d{1,15})$/.exec(raw['content-range'] ?? '')
  const length = countOf(raw['content-length']) ?? (range ? Number(range[2]) - Number(range[1]) + 1 : undefined)
  if (length === undefined) throw invalidAnswer('it has no Content-Length')
  const hold = raw['x-amz-object-lock-legal-hold']
  return {
    ...describedOf(raw),
    size: range ? Number(range[3]) : length,
    offset: range ? Number(range[1]) : 0,
    length,
    etag: unquoted(raw['etag'] ?? ''),
    hasOpaqueEtag: hasOpaqueEtag(raw),
    versionId: raw['x-amz-version-id'] || undefined,
    modifiedMs: parseHttpDate(raw['last-modified'] ?? ''),
    encryption: raw['x-amz-server-side-encryption-customer-algorithm']
      ? 'customer'
      : raw['x-amz-server-side-encryption'],
    checksum: checksumOf(raw),
    storageClass: raw['x-amz-storage-class'],
    parts: countOf(raw['x-amz-mp-parts-count']),
    tagCount: countOf(raw['x-amz-tagging-count']),
    retention: retentionOf(raw['x-amz-object-lock-mode'], raw['x-amz-object-lock-retain-until-date']),
    legalHold: hold ? hold === 'ON' : undefined,
    missingMetadata: countOf(raw['x-amz-missing-meta']) ?? 0,
    raw,
  }
}
