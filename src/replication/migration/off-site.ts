/** Gives the versions of an off-site copy the ids, times and ETags that their metadata carries. */

import type { SourceEntry } from '../../core/migration/versions.ts'
import type { ObjectHead } from '../../core/s3/client/object-head.ts'
import { splitOrigin } from '../../core/s3/client/origin.ts'

const headsAtOnce = 32
/** Older versions of one key keep the ids that the source gave them. */
const carriedIdsMax = 100_000

/**
 * It reads the metadata of every version. A version that was sent twice has its original id only in its newest copy,
 * because an id names one version.
 */
export async function* identified(
  pages: AsyncIterable<readonly SourceEntry[]>,
  headOf: (entry: SourceEntry) => Promise<ObjectHead | undefined>,
): AsyncGenerator<readonly SourceEntry[], void, void> {
  const taken = new Set<string>()
  let key: string | undefined
  const identify = (entry: SourceEntry, head: ObjectHead | undefined): SourceEntry => {
    if (entry.key !== key) taken.clear()
    key = entry.key
    const origin = head && splitOrigin(head.metadata, head.size).origin
    if (origin === undefined) return entry
    const isFree = taken.size < carriedIdsMax && !taken.has(origin.versionId)
    if (isFree) taken.add(origin.versionId)
    const versionId = isFree ? origin.versionId : entry.versionId
    return { ...entry, versionId, modifiedMs: origin.modifiedMs, s3Etag: origin.etag, isIdentified: true }
  }
  for await (const page of pages) {
    for (let at = 0; at < page.length; at += headsAtOnce) {
      const batch = page.slice(at, at + headsAtOnce)
      const heads = await Promise.all(batch.map(async (entry) => (entry.isDeleteMarker ? undefined : headOf(entry))))
      yield batch.map((entry, index) => identify(entry, heads[index]))
    }
  }
}
