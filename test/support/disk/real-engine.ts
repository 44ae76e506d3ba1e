/** The disk engine over the real drivers in a directory, for tests and for the child processes that they kill. */

import { createNodeClock } from '../../../src/drivers/system/clock.ts'
import { createNodeEntropy } from '../../../src/drivers/system/entropy.ts'
import { openExtentFiles } from '../../../src/drivers/fs/extents.ts'
import { createFiles } from '../../../src/drivers/fs/files.ts'
import { createLevelFactory } from '../../../src/drivers/leveldb/kv.ts'
import type { Log } from '../../../src/ports/log.ts'
import { openDisk } from '../../../src/storage/engine/open.ts'
import type { DiskDeps, DiskOptions } from '../../../src/storage/engine/types.ts'
import type { DiskEngine } from '../../../src/storage/types.ts'
import { seeded, testHasher } from './world.ts'
import { silentLog, silentMetrics } from '../fakes/sinks.ts'

/** The engine's dependencies for `directory`, with deterministic entropy. */
export async function realDeps(directory: string): Promise<DiskDeps> {
  const random = seeded(7)
  return {
    files: createFiles(directory),
    extents: await openExtentFiles(directory),
    kv: createLevelFactory(directory),
    hasher: testHasher,
    clock: createNodeClock(),
    entropy: { bytes: (length: number) => Uint8Array.from({ length }, () => random() * 256), unit: random },
    log: silentLog,
    metrics: silentMetrics,
  }
}

/** Opens the disk in `directory`, with small extents so that little load rolls and recycles some. */
export async function openRealDisk(
  directory: string,
  options: Partial<DiskOptions> = {},
  log: Log = silentLog,
): Promise<DiskEngine> {
  const deps = { ...(await realDeps(directory)), entropy: createNodeEntropy(), log }
  const defaults = {
    path: directory,
    extentBytes: 4 << 20,
    reserveBytes: 0,
    arenaBytes: 16 << 20,
    earlyBytes: 64 << 10,
    syncedWriteBytes: 64 << 10,
  }
  return await openDisk(deps, { ...defaults, ...options })
}
