/** Counts the compactions of each LevelDB store, and fails if one has split a key over two tables of a level. */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { splitKeysOf } from '../../../src/drivers/leveldb/tables/split-keys.ts'
import type { Context, Feature } from '../types.ts'
import { LogReader, pathsIn } from '../watch.ts'

/** The temporary stores of a check or a removal come and go under the same names. */
const lastingStores = /^(state(-\d+)?|index)$/

export function leveldb({ cluster, tally }: Context): Feature {
  const logs = new LogReader()
  const unreadable = new Set<string>()

  async function inspect(parent: string, event: string): Promise<void> {
    for (const store of pathsIn(parent, lastingStores).filter((path) => existsSync(join(path, 'CURRENT')))) {
      tally.count(event, logs.newLines(join(store, 'LOG')).filter((line) => line.includes(' Compacted ')).length)
      const split = await splitKeysOf(store).catch((error: unknown) => {
        // A restart or a Raft snapshot replaces the files of a store.
        if (unreadable.has(store)) throw error
        unreadable.add(store)
      })
      if (split === undefined) continue
      unreadable.delete(store)
      if (split > 0) throw new Error(`${store} has ${split} keys that are split over two tables of one level`)
      tally.count('checks for split keys')
    }
  }

  async function step(): Promise<void> {
    for (const { dir, disk } of cluster.machines) {
      await inspect(join(dir, 'meta'), 'compactions of the metadata')
      await inspect(disk, 'compactions of a disk index')
    }
  }

  return {
    required: {
      'compactions of the metadata': [30, 5],
      'compactions of a disk index': [1, 0.3],
      'checks for split keys': [20, 10],
    },
    loops: [{ pauseMs: 2000, step }],
    finish: step,
  }
}
