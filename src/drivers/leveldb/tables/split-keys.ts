/** Finds keys whose versions lie in two tables of one level. LevelDB 1.20 may compact only the newer of them. */

import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { currentManifest, type TableFacts } from '../check.ts'
import type { Table } from './levels.ts'
import { LiveManifest } from './manifest.ts'

/** Sees each table as it is added, so it also finds a split that a later compaction has moved. */
export class SplitKeyWatch extends LiveManifest {
  /** The owner takes keys out. */
  readonly splitKeys: Uint8Array[] = []

  /** For an open or closed store. `follow` then reads what was compacted since the store was last opened. */
  static async of(directory: string): Promise<SplitKeyWatch> {
    return new SplitKeyWatch(join(directory, await currentManifest(directory, await readdir(directory))))
  }

  override add(facts: TableFacts): void {
    super.add(facts)
    const { level, first, last } = this.levels.get(facts.number) as Table
    if (level === 0) return
    for (const key of [first, last]) {
      if (this.levels.overlapping(key, key).filter((table) => table.level === level).length > 1)
        this.splitKeys.push(key)
    }
  }
}

/** How often a key was split in the store's current or last run, including the splits that the run began with. */
export async function splitKeysOf(directory: string): Promise<number> {
  const watch = await SplitKeyWatch.of(directory)
  watch.follow()
  return watch.splitKeys.length
}
