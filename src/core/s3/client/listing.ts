/** Reads the listings of another store, and checks that their pages advance. */

import { compareBytes, utf8 } from '../../../base/bytes.ts'
import { quote } from '../../../model/names.ts'
import { parseDate } from '../../auth/dates.ts'
import type { XmlElement } from '../xml.ts'
import { checkRoot, childOf, childrenOf, invalidAnswer, requiredText, textOf, unquoted } from './document.ts'

export interface ListedVersion {
  readonly key: string
  /** Undefined in a listing of objects, and if the store has no versions. */
  readonly versionId: string | undefined
  readonly isLatest: boolean
  readonly isDeleteMarker: boolean
  readonly modifiedMs: number
  readonly size: number
  /** Without quotes. Empty for a delete marker. */
  readonly etag: string
  readonly storageClass: string | undefined
  readonly ownerId: string | undefined
}

export interface ListingPage {
  /** In the order of the XML: by key, and within a key from the newest version to the oldest. */
  readonly entries: readonly ListedVersion[]
  /** The query parameters that ask for the next page. Undefined on the last page. */
  readonly next: Readonly<Record<string, string | undefined>> | undefined
}

/** Not every store honors `encoding-type`, so only the answer tells whether its keys are encoded. */
function decoderOf(document: XmlElement): (text: string) => string {
  if (textOf(document, 'EncodingType') !== 'url') return (text) => text
  return (text) => {
    try {
      return decodeURIComponent(text.replaceAll('+', ' '))
    } catch {
      throw invalidAnswer(`the key ${quote(text)} is not URL-encoded UTF-8`)
    }
  }
}

function entryOf(element: XmlElement, decode: (text: string) => string): ListedVersion {
  const key = decode(requiredText(element, 'Key'))
  const [isObject, isDeleteMarker] = [element.name === 'Contents', element.name === 'DeleteMarker']
  const modifiedMs = parseDate(requiredText(element, 'LastModified'))
  const size = isDeleteMarker ? '0' : requiredText(element, 'Size')
  if (Number.isNaN(modifiedMs) || !/^\d{1,15}$/.test(size)) throw invalidAnswer(`${quote(key)} has a bad time or size`)
  return {
    key,
    versionId: isObject ? undefined : (textOf(element, 'VersionId') ?? 'null'),
    isLatest: isObject || textOf(element, 'IsLatest') === 'true',
    isDeleteMarker,
    modifiedMs,
    size: Number(size),
    etag: isDeleteMarker ? '' : unquoted(textOf(element, 'ETag') ?? ''),
    storageClass: textOf(element, 'StorageClass'),
    ownerId: textOf(childOf(element, 'Owner'), 'ID'),
  }
}

/** Reads the answer to ListObjectsV2 or ListObjectVersions. Throws CORRUPT. */
export function readListing(document: XmlElement): ListingPage {
  checkRoot(document, 'ListBucketResult', 'ListVersionsResult', 'ListObjectVersionsResult')
  const decode = decoderOf(document)
  const entries = document.children
    .filter(({ name }) => name === 'Version' || name === 'DeleteMarker' || name === 'Contents')
    .map((element) => entryOf(element, decode))
  if (requiredText(document, 'IsTruncated') === 'false') return { entries, next: undefined }
  if (document.name === 'ListBucketResult') {
    return { entries, next: { 'continuation-token': requiredText(document, 'NextContinuationToken') } }
  }
  const marker = decode(requiredText(document, 'NextKeyMarker'))
  return { entries, next: { 'key-marker': marker, 'version-id-marker': textOf(document, 'NextVersionIdMarker') } }
}

/** The order of S3's listings, which is that of the keys' UTF-8 bytes. */
export function compareKeys(a: string, b: string): number {
  if (/[\ud800-\udfff]/.test(a) || /[\ud800-\udfff]/.test(b)) return compareBytes(utf8(a), utf8(b))
  return a < b ? -1 : Number(a > b)
}

const rememberedMax = 10_000

/** Adds `item` to a bounded set. False if it was there. */
function isNew(seen: Set<string>, item: string): boolean {
  if (seen.has(item)) return false
  if (seen.size >= rememberedMax) seen.delete(seen.values().next().value as string)
  seen.add(item)
  return true
}

export interface ListingRange {
  readonly prefix?: string | undefined
  /** The listing starts after all versions of this key. */
  readonly after?: string | undefined
  /** A listing of versions instead continues with the older versions of `after`. */
  readonly afterVersionId?: string | undefined
  /** Accepts keys in any order, for a caller that does not merge the listing with another. */
  readonly allowsUnsorted?: boolean | undefined
}

/** Follows the pages of one listing. */
export class ListingOrder {
  readonly #range: ListingRange
  readonly #markers = new Set<string>()
  /** The version ids of the last key. */
  readonly #versions = new Set<string>()
  #key: string | undefined

  constructor(range: ListingRange) {
    this.#range = range
    if (range.afterVersionId === undefined) return
    this.#key = range.after
    this.#versions.add(range.afterVersionId)
  }

  /** Throws CORRUPT if the page repeats an entry, goes backwards, leaves the range or leads to an earlier page. */
  check({ entries, next }: ListingPage): void {
    const { prefix = '', after = '', allowsUnsorted } = this.#range
    for (const { key, versionId = '' } of entries) {
      if (!key.startsWith(prefix)) throw invalidAnswer(`the listing has ${quote(key)}, which is outside its prefix`)
      if (key !== this.#key) {
        const before = this.#key ?? after
        if (allowsUnsorted !== true && compareKeys(key, before) <= 0) {
          throw invalidAnswer(`the listing repeats a page or is not sorted: ${quote(key)} follows ${quote(before)}`)
        }
        this.#key = key
        this.#versions.clear()
      }
      if (!isNew(this.#versions, versionId)) throw invalidAnswer(`the listing repeats ${quote(key)}`)
    }
    if (next !== undefined && !isNew(this.#markers, JSON.stringify(next))) {
      throw invalidAnswer('the listing repeats a page')
    }
  }
}

export interface ListedBucket {
  readonly name: string
  /** NaN if the store gives none. */
  readonly createdMs: number
}

export function readBuckets(document: XmlElement): { buckets: ListedBucket[]; token: string | undefined } {
  const buckets = childrenOf(childOf(checkRoot(document, 'ListAllMyBucketsResult'), 'Buckets'), 'Bucket')
  return {
    buckets: buckets.map((bucket) => ({
      name: requiredText(bucket, 'Name'),
      createdMs: parseDate(textOf(bucket, 'CreationDate') ?? ''),
    })),
    token: textOf(document, 'ContinuationToken'),
  }
}
