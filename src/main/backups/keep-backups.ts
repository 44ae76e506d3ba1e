/** Runs the automatic backups of a machine on real disks. */

import { resolve } from 'node:path'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { createNodeEntropy } from '../../drivers/system/entropy.ts'
import { createXxHasher } from '../../drivers/system/hasher.ts'
import type { Log } from '../../ports/log.ts'
import { type KeeperOptions, runKeeper } from '../../server/backups/keep-backups.ts'
import { diskDirectory } from '../node/directories.ts'

export async function keepBackups(
  { log, disks, ...options }: Omit<KeeperOptions, 'disks'> & { readonly disks: readonly string[]; readonly log: Log },
  signal: AbortSignal,
): Promise<void> {
  const env = { clock: createNodeClock(), hasher: await createXxHasher(), entropy: createNodeEntropy(), log }
  await runKeeper(env, { ...options, disks: disks.map((path) => diskDirectory(resolve(path))) }, signal)
}
