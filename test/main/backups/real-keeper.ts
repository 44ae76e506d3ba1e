/** Runs the automatic backups of a machine on real disks. */

import { resolve } from 'node:path'
import { createNodeClock } from '../../../src/drivers/system/clock.ts'
import { createNodeEntropy } from '../../../src/drivers/system/entropy.ts'
import { createXxHasher } from '../../../src/drivers/system/hasher.ts'
import type { Log } from '../../../src/ports/log.ts'
import { type KeeperOptions, runKeeper } from '../../../src/server/backups/keep-backups.ts'
import { diskDirectory } from '../../../src/main/node/directories.ts'

export async function keepBackups(
  { log, disks, ...options }: Omit<KeeperOptions, 'disks'> & { readonly disks: readonly string[]; readonly log: Log },
  signal: AbortSignal,
): Promise<void> {
  const env = { clock: createNodeClock(), hasher: await createXxHasher(), entropy: createNodeEntropy(), log }
  await runKeeper(env, { ...options, disks: disks.map((path) => diskDirectory(resolve(path))) }, signal)
}
