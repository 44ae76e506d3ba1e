/** Puts the data directory of a machine back, as a reverted system disk does. */

import { cpSync, rmSync } from 'node:fs'
import { createNodeClock } from '../../../src/drivers/system/clock.ts'
import { createXxHasher } from '../../../src/drivers/system/hasher.ts'
import { diskDirectory } from '../../../src/main/node/directories.ts'
import { BackupDisk } from '../../../src/server/backups/disk.ts'
import { listJournals } from '../../../src/server/journal/stored.ts'
import { until } from '../processes.ts'
import type { TestMachine } from './machines.ts'

/** Call it, and the function that it returns, while the machine is stopped. */
export function copyData({ dir }: TestMachine): () => void {
  const copy = `${dir}.copy`
  const replace = (from: string, to: string): void => {
    rmSync(to, { recursive: true, force: true })
    cpSync(from, to, { recursive: true })
  }
  replace(dir, copy)
  return () => replace(copy, dir)
}

/** Waits until the journal on the machine's disk has all that is committed now. */
export async function untilJournaled(machine: TestMachine): Promise<void> {
  const { meta } = await machine.withStore((store) => store.admin.status())
  const index = meta.find(({ role }) => role === 'leader')!.applied
  const disk = new BackupDisk({ clock: createNodeClock(), hasher: await createXxHasher() }, diskDirectory(machine.disk))
  await until('the journal is current', async () => (await listJournals(disk)).some(({ end }) => end.index >= index))
}
