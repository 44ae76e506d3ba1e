/**
 * The space for backups and the journal on a data disk (docs/design/disk.md, "Full disks"). Metadata changes even when no
 * chunk fits, so they rank above puts: the storage node leaves room for them, and they may use a part of its reserve.
 */

import type { Folder } from '../../ports/folder.ts'
import { partialName, positionOf } from './names.ts'

/** A replay of this much takes seconds, so it is not worth a backup however small the state is. */
export const replayBytesMin: number = 16 * 1024 * 1024

/**
 * The part of the reserve that each leaves free. The filesystem counts empty extents and the ballast as used, so a full disk
 * may show only a third of its reserve, and a twelfth during compaction.
 */
export const leftOfReserve: Readonly<Record<'backup' | 'journal', number>> = { backup: 1 / 3, journal: 1 / 16 }

/** What puts must leave for the next backup, and for the journal or the growth until then. 0 on a disk without backups. */
export async function backupRoomIn(folder: Folder): Promise<number> {
  const files = await folder.list((name) => name === partialName || positionOf(name) !== undefined)
  const sizes = files.flatMap(({ name, bytes }) => (name === partialName ? [] : bytes))
  if (sizes.length === 0) return 0
  const writtenBytes = files.find(({ name }) => name === partialName)?.bytes ?? 0
  return Math.max(0, 2 * Math.max(...sizes) - writtenBytes) + replayBytesMin
}
