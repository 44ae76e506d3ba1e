/**
 * Reads the version listing of Google Cloud Storage. It names versions by generation numbers, lists the oldest first, and
 * has no delete markers: a deleted object is a key without a live generation.
 */

import { quote } from '../../../model/names.ts'
import { parseDate } from '../../auth/dates.ts'
import type { XmlElement } from '../xml.ts'
import { checkRoot, childOf, invalidAnswer, requiredText, textOf } from './document.ts'
import { decoderOf, entryOf, type ListedVersion, type ListingPage, listedElements } from './listing.ts'

export interface Generation extends ListedVersion {
  readonly versionId: string
  /** When it was deleted or replaced. NaN if the listing does not say. */
  readonly deletedMs: number
}

export interface GenerationPage extends ListingPage {
  readonly entries: readonly Generation[]
}

const generationNumber = /^\d{1,20}$/
/** The shortest version id that an import keeps. */
const idLengthMin = 16
const markerPrefix = 'deleted-'

/** `isGoogle`: the response's headers are Google's. Other stores also have version ids that are numbers. */
export function listsGenerations(document: XmlElement, isGoogle: boolean): boolean {
  const hasGeneration = (entry: XmlElement): boolean =>
    ['Generation', 'MetaGeneration', 'DeletedTime'].some((name) => childOf(entry, name) !== undefined) ||
    (isGoogle && generationNumber.test(textOf(entry, 'VersionId') ?? ''))
  return childOf(document, 'NextGenerationMarker') !== undefined || document.children.some(hasGeneration)
}

function generationOf(element: XmlElement, decode: (text: string) => string): Generation {
  const entry = entryOf(element, decode)
  const number = textOf(element, 'Generation') ?? textOf(element, 'VersionId') ?? ''
  if (!generationNumber.test(number)) throw invalidAnswer(`${quote(entry.key)} is listed without a generation`)
  const deletedMs = parseDate(textOf(element, 'DeletedTime') ?? '')
  const isLatest = textOf(element, 'IsLatest')?.toLowerCase() ?? String(Number.isNaN(deletedMs))
  return { ...entry, versionId: versionIdOf(number), isLatest: isLatest === 'true', deletedMs }
}

/** Reads both the legacy format and the interoperable one. Throws CORRUPT. */
export function readGenerations(document: XmlElement): GenerationPage {
  checkRoot(document, 'ListBucketResult', 'ListVersionsResult')
  const decode = decoderOf(document)
  const entries = listedElements(document).map((element) => generationOf(element, decode))
  if (requiredText(document, 'IsTruncated').toLowerCase() === 'false') return { entries, next: undefined }
  const [keyMarker, idMarker] = [textOf(document, 'NextKeyMarker'), textOf(document, 'NextVersionIdMarker')]
  // Both markers name the last entry, whose encoding is certain.
  const last = entries.at(-1)
  const key = last?.key ?? decode(keyMarker ?? requiredText(document, 'NextMarker'))
  const generation = last ? generationNamed(last.versionId) : (idMarker ?? textOf(document, 'NextGenerationMarker'))
  return {
    entries,
    next: {
      [keyMarker === undefined ? 'marker' : 'key-marker']: key,
      [idMarker === undefined ? 'generation-marker' : 'version-id-marker']: generation,
    },
  }
}

export function versionIdOf(generation: string): string {
  return generation.padStart(idLengthMin, '0')
}

export function generationNamed(versionId: string): string {
  return versionId.replace(/^0+(?=\d)/, '')
}

/** Whether the id is that of a delete marker from `versionsOfKey`. */
export function isMadeMarker(versionId: string | undefined): boolean {
  return versionId?.startsWith(markerPrefix) === true
}

/**
 * All generations of one key, as S3 would list them. A deleted object gets a delete marker, so that it stays deleted. In a
 * bucket without versioning, the live object has no version id, so that its copy needs no versioning either.
 */
export function versionsOfKey(generations: readonly Generation[], isVersioned: boolean): ListedVersion[] {
  const [newest, ...older] = generations.toSorted(
    (a, b) => Number(b.isLatest) - Number(a.isLatest) || Number(BigInt(b.versionId) - BigInt(a.versionId)),
  )
  if (newest === undefined) return []
  if (newest.isLatest) return [isVersioned ? newest : { ...newest, versionId: undefined }, ...older]
  const marker = { versionId: markerPrefix + newest.versionId, modifiedMs: newest.deletedMs || newest.modifiedMs }
  const empty = { size: 0, etag: '', storageClass: undefined }
  return [{ ...newest, ...marker, ...empty, isLatest: true, isDeleteMarker: true }, newest, ...older]
}
