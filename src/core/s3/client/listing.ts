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
  /** By key, and within a key from the newest version to the oldest. */
  readonly entries: readonly ListedVersion[]
  /** The query parameters that ask for the next page. Undefined on the last page. */
  readonly next: Readonly<Record<string, string | undefined>> | undefined
}

/** Not every store honors `encoding-type`, so only the answer tells whether its keys are encoded. */
export function decoderOf(document: XmlElement): (text: string) => string {
  if (textOf(document, 'EncodingType') !== 'url') return (text) => text
  return (text) => {
    try {
      return decodeURIComponent(text.replaceAll('+', ' '))
    } catch {
      throw invalidAnswer(`the key ${quote(text)} is not URL-encoded UTF-8`)
    }
  }
}

export function entryOf(element: XmlElement, decode: (text: string) => string): ListedVersion {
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

const entryNames: readonly string[] = ['Version', 'DeleteMarker', 'Contents']

function namesObject({ children }: XmlElement): boolean {
  return children.some((child) => /^(key|name|size|etag)$/i.test(child.name) || namesObject(child))
}

/** Throws CORRUPT for entries in an unknown format, which would otherwise pass for an empty bucket. */
export function listedElements({ children }: XmlElement): XmlElement[] {
  const unknown = children.find((child) => !entryNames.includes(child.name) && namesObject(child))
  if (unknown !== undefined) throw invalidAnswer(`the listing has an unknown format, with entries in ${unknown.name}`)
  return children.filter(({ name }) => entryNames.includes(name))
}

/** B2 lists whole seconds, but its newer version ids end in the milliseconds. */
function writtenMs({ versionId = '', modifiedMs }: ListedVersion): number {
  const exactMs = Number(/_u(\d{14})$/.exec(versionId)?.[1])
  return Math.abs(exactMs - modifiedMs) < 1000 ? exactMs : modifiedMs
}

/** B2 lists a page's delete markers apart from its versions. This merges the two groups, and keeps the order of each. */
function interleaved(entries: ListedVersion[]): ListedVersion[] {
  const split = entries.findIndex(({ isDeleteMarker }) => isDeleteMarker !== entries[0]?.isDeleteMarker)
  if (split < 0) return entries
  const [first, second] = [entries.slice(0, split), entries.slice(split)]
  if (second.some(({ isDeleteMarker }) => isDeleteMarker !== second[0]?.isDeleteMarker)) return entries
  const order = (a: ListedVersion, b: ListedVersion): number =>
    compareKeys(a.key, b.key) || Number(b.isLatest) - Number(a.isLatest)
  const [before, after] = [first.at(-1), second[0]] as [ListedVersion, ListedVersion]
  // The times of another store need not follow the order of its versions.
  if (order(before, after) <= 0 && after.versionId?.startsWith('4_z') !== true) return entries
  return entries.map(() => {
    const [a, b] = [first[0], second[0]]
    const takesFirst = b === undefined || (a !== undefined && (order(a, b) || writtenMs(b) - writtenMs(a)) <= 0)
    return (takesFirst ? first : second).shift() as ListedVersion
  })
}

/** Reads the answer to ListObjectsV2 or ListObjectVersions. Throws CORRUPT. */
export function readListing(document: XmlElement, asked: ListingPage['next'] = {}): ListingPage {
  checkRoot(document, 'ListBucketResult', 'ListVersionsResult', 'ListObjectVersionsResult')
  const decode = decoderOf(document)
  const entries = interleaved(listedElements(document).map((element) => entryOf(element, decode)))
  if (requiredText(document, 'IsTruncated') === 'false') return { entries, next: undefined }
  const [before, last] = [entries.at(-2), entries.at(-1)]
  // Ceph RGW, which gives each entry a Type, skips the rest of a key if the marker names a null delete marker.
  if (
    before &&
    last?.isDeleteMarker &&
    last.versionId === 'null' &&
    childOf(childOf(document, 'DeleteMarker'), 'Type')
  ) {
    return { entries: entries.slice(0, -1), next: { 'key-marker': before.key, 'version-id-marker': before.versionId } }
  }
  return { entries, next: nextOf(document, last, asked) }
}

/** What a marker can mean. Ceph RGW encodes the keys of a page, but not its markers. */
function readingsOf(document: XmlElement, marker: string | undefined): string[] {
  if (marker === undefined) return []
  try {
    return [...new Set([decoderOf(document)(marker), marker])]
  } catch {
    return [marker]
  }
}

/** MinIO appends the id of its cached listing to the key. */
function keyOfMarker(marker: string): string {
  return marker.replace(/\[minio_cache:[^[]*\]$/, '')
}

/** The page's last entry takes the place of a marker that is absent, ambiguous, or the one that was `asked` for. */
function nextOf(
  document: XmlElement,
  last: ListedVersion | undefined,
  asked: NonNullable<ListingPage['next']>,
): ListingPage['next'] {
  const markerIn = (name: string, before = ''): string => {
    const readings = readingsOf(document, textOf(document, name))
    const named = readings.find((one) => keyOfMarker(one) === last?.key)
    const only = readings.length === 1 && readings[0] !== before ? readings[0] : undefined
    // After an empty page, the lower reading can repeat entries, but cannot skip any.
    const marker = named ?? only ?? last?.key ?? readings.sort(compareKeys).find((one) => compareKeys(one, before) >= 0)
    if (marker === undefined) throw invalidAnswer(`a truncated page has no entry and no ${name}`)
    return marker
  }
  if (document.name === 'ListBucketResult') {
    const token = textOf(document, 'NextContinuationToken')
    if (token !== undefined) return { 'continuation-token': token }
    // A store without ListObjectsV2 answers in the first version's format.
    const name = (childOf(document, 'Marker') ?? childOf(document, 'NextMarker')) ? 'marker' : 'start-after'
    return { [name]: markerIn('NextMarker', asked[name]) }
  }
  const marker = markerIn('NextKeyMarker', asked['key-marker'])
  const given = textOf(document, 'NextVersionIdMarker')
  const isGiven = readingsOf(document, textOf(document, 'NextKeyMarker')).includes(marker)
  // Without a version id, the next page would skip the key's older versions.
  const isUsable = isGiven && given !== undefined && given !== asked['version-id-marker']
  const isEncodedId = readingsOf(document, given).includes(last?.versionId ?? '')
  const takesLast = keyOfMarker(marker) === last?.key && (!isUsable || isEncodedId)
  return { 'key-marker': marker, 'version-id-marker': takesLast ? last.versionId : given }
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

  /** The number of entries with which a store repeats its marker, or the marker's whole key, at the start of a page. */
  #repeatedIn(entries: readonly ListedVersion[]): number {
    const { after = '', allowsUnsorted } = this.#range
    const isBehind = ({ key }: ListedVersion): boolean =>
      this.#key === undefined ? allowsUnsorted !== true && compareKeys(key, after) <= 0 : key === this.#key
    const end = entries.findIndex((entry) => !isBehind(entry))
    const behind = end < 0 ? entries : entries.slice(0, end)
    if (this.#key === undefined) return behind.length
    return behind.findLastIndex(({ versionId = '' }) => this.#versions.has(versionId)) + 1
  }

  /** Returns the new entries. Throws CORRUPT if the page goes backwards, leaves the range or leads to an earlier page. */
  check<Entry extends ListedVersion>({
    entries: all,
    next,
  }: {
    entries: readonly Entry[]
    next: ListingPage['next']
  }): Entry[] {
    const entries = all.slice(this.#repeatedIn(all))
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
    if (next !== undefined && !isNew(this.#markers, JSON.stringify([next, all.at(-1)?.key]))) {
      throw invalidAnswer('the listing repeats a page')
    }
    return entries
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
