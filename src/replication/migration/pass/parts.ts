/**
 * Finds the parts of a multipart upload, on which its ETag depends. An upload may skip numbers. Some stores then take
 * `partNumber` for a position, and some for the uploaded number. MinIO demands an uploaded number, and answers with the
 * size of the part at that position and the checksum of the part with that number.
 */

import { partsOfEtag } from '../../../core/migration/etags.ts'
import type { SourceEntry } from '../../../core/migration/versions.ts'
import { fittedParts, partNumberMax, type RemotePart } from '../../../core/s3/client/parts.ts'
import { type Source, SourceError } from '../source.ts'

/** Each skipped number costs a request. */
const skippedMax = 100

/** If the version itself is gone or unreadable, the read of its bytes reports that. */
function unanswered(error: unknown): undefined {
  if (error instanceof SourceError && ['INVALID_ARGUMENT', 'NOT_FOUND', 'CORRUPT'].includes(error.code))
    return undefined
  throw error
}

/** A store that does not know GetObjectAttributes may fail in any way. */
function unlisted(error: unknown): RemotePart[] {
  if (error instanceof SourceError) return []
  throw error
}

/** With one HEAD for each number. */
async function probedParts(source: Source, entry: SourceEntry, count: number): Promise<RemotePart[] | undefined> {
  const parts: RemotePart[] = []
  let offset = 0
  for (let number = 1; parts.length < count && number <= Math.min(count + skippedMax, partNumberMax); number++) {
    const head = await source.head(entry, number).catch(unanswered)
    if (number === 1 && head?.parts !== count) return undefined
    if (head === undefined) continue
    const isMisplaced = head.raw['content-range'] !== undefined && head.length > 0 && head.offset !== offset
    offset += head.length
    if (isMisplaced || offset > entry.size) return undefined
    // Some stores repeat the object's checksum for each part.
    const checksum = head.checksum?.value.includes('-') === false ? head.checksum : undefined
    parts.push({ number, size: head.length, checksum })
  }
  return parts.length === count && offset === entry.size ? parts : undefined
}

/** With GetObjectAttributes. MinIO's `IsTruncated` is wrong after a skipped number, so the count ends the listing. */
async function listedParts(source: Source, entry: SourceEntry, count: number): Promise<RemotePart[] | undefined> {
  const parts: RemotePart[] = []
  while (parts.length < count) {
    const page = await source.parts(entry, parts.at(-1)?.number ?? 0).catch(unlisted)
    if (page.length === 0) return undefined
    parts.push(...page)
  }
  return parts.length === count ? parts : undefined
}

/** Undefined for a version from a single put, and if the source hides the parts. */
export async function partsOf(source: Source, entry: SourceEntry): Promise<readonly RemotePart[] | undefined> {
  const count = partsOfEtag(entry.remote.etag)
  if (count === 0) return undefined
  const listed = await listedParts(source, entry, count)
  const fitted = listed && fittedParts(listed, entry.size)
  if (fitted !== undefined) return fitted
  const probed = await probedParts(source, entry, count)
  // Without a part 1, MinIO gives the checksum of part 2 twice, and each later one a position too late.
  const isShifted = count > 1 && probed?.[0]?.checksum?.value === probed?.[1]?.checksum?.value
  return probed?.map((part, at) => ({
    ...part,
    ...(isShifted && { checksum: undefined }),
    ...listed?.[at],
    size: part.size,
  }))
}
