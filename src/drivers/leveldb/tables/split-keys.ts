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
    const { first, last } = this.levels.get(facts.number) as Table
    for (const key of [first, last]) if (this.isSplit(key, facts.level)) this.splitKeys.push(key)
  }

  /** In `level`, or in any. */
  isSplit(key: Uint8Array, level?: number): boolean {
    const levels = this.levels.overlapping(key, key).map((table) => table.level)
    return levels.some((one, at) => one > 0 && one === levels[at + 1] && one === (level ?? one))
  }
}

/**
 * How often a key was split in the store's current or last run, including the splits that the run began with.
 * @public The tests' measure of a store's health.
 */
export async function splitKeysOf(directory: string): Promise<number> {
  const watch = await SplitKeyWatch.of(directory)
  watch.follow()
  return watch.splitKeys.length
}
