/**
 * Makes a manual compaction reach every table. LevelDB rewrites a table of the deepest level only if a higher one overlaps
 * it, and a flush may put a value and its delete there in one table. The delete of an unused key gives that overlap.
 */

import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { compareBytes, concatBytes } from '../../../base/bytes.ts'
import type { KvSpan } from '../../../ports/kv.ts'
import { currentManifest } from '../check.ts'
import { LiveManifest } from './manifest.ts'

/** For an open store. The result gives one unused key of the span for each table that overlaps it. */
export function unusedKeysInTables(directory: string): (span: KvSpan) => Promise<Uint8Array[]> {
  let manifest: LiveManifest | undefined
  return async ({ gte, lt }) => {
    manifest ??= new LiveManifest(join(directory, await currentManifest(directory, await readdir(directory))))
    manifest.follow()
    return manifest.levels
      .overlapping(gte, lt)
      .map(({ first }) => concatBytes([compareBytes(first, gte) > 0 ? first : gte, new Uint8Array(1)]))
      .filter((key) => compareBytes(key, lt) < 0)
  }
}
