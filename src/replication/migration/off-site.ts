/** Gives the versions of an off-site copy the ids, times and ETags that their metadata carries. */

import { RestoredKey } from '../../core/migration/restored.ts'
import type { SourceEntry } from '../../core/migration/versions.ts'
import type { ObjectHead } from '../../core/s3/client/object-head.ts'

const headsAtOnce = 32

/** It reads the metadata of every version. */
export async function* identified(
  pages: AsyncIterable<readonly SourceEntry[]>,
  headOf: (entry: SourceEntry) => Promise<ObjectHead | undefined>,
): AsyncGenerator<readonly SourceEntry[], void, void> {
  let restored: RestoredKey | undefined
  const identify = (entry: SourceEntry, head: ObjectHead | undefined): SourceEntry[] => {
    if (restored?.key !== entry.key) restored = new RestoredKey(entry.key)
    return restored.take(entry, head)
  }
  for await (const page of pages) {
    for (let at = 0; at < page.length; at += headsAtOnce) {
      const batch = page.slice(at, at + headsAtOnce)
      const heads = await Promise.all(batch.map(async (entry) => (entry.isDeleteMarker ? undefined : headOf(entry))))
      yield batch.flatMap((entry, index) => identify(entry, heads[index]))
    }
  }
}
