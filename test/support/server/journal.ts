/** The journal on the disk of a real machine. */

import { createNodeClock } from '../../../src/drivers/system/clock.ts'
import { createXxHasher } from '../../../src/drivers/system/hasher.ts'
import { diskDirectory } from '../../../src/main/node/directories.ts'
import { BackupDisk } from '../../../src/server/backups/disk.ts'
import { listJournals } from '../../../src/server/journal/stored.ts'
import { until } from '../processes.ts'
import type { TestMachine } from './machines.ts'

/** Waits until a backup and its journal on the machine's disk have all that is committed now. A new machine is ready earlier. */
export async function untilJournaled(machine: TestMachine): Promise<void> {
  const { meta } = await machine.withStore((store) => store.admin.status())
  const index = meta.find(({ role }) => role === 'leader')!.applied
  const disk = new BackupDisk({ clock: createNodeClock(), hasher: await createXxHasher() }, diskDirectory(machine.disk))
  await until('the journal is current', async () => {
    const backedUp = Math.max(...(await disk.list()).map((backup) => backup.index))
    return (await listJournals(disk)).some(({ startIndex, end }) => startIndex <= backedUp && end.index >= index)
  })
}
