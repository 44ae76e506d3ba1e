/**
 * Decides which backups and journal files a machine no longer needs (docs/RULES.md, history rules 1 and 5).
 *
 * Invariants: a file goes only if a verified backup of the leader's history replaces it, or if the operator has given up
 * its history. While deletes are held, only what was written during the hold may go, because a later journal may need an
 * old backup to start from. The last file of an open journal stays: it may be behind the backup now, but gets the later entries.
 */

import type { BackupDisk, StoredBackup } from './disk.ts'
import { type BackupPosition, newestFirst } from './names.ts'
import type { Standings } from './standing.ts'

const backupsKept = 3

export interface PruneOptions {
  /** An intact backup of the leader's history. */
  readonly verified: StoredBackup
  /** The first backup that was stored while deletes are held. */
  readonly firstInHold: BackupPosition | undefined
  /** Older backups stay only while all backups of a disk fit into this. */
  bytesMax(disk: BackupDisk): number
  isJournalOpen(id: string): boolean
}

export type SurplusFile = Pick<StoredBackup, 'disk' | 'name'>

/** In the order in which they may be removed. */
export function surplusFiles({ backups, journals, deletesHeld }: Standings, options: PruneOptions): SurplusFile[] {
  const { verified, firstInHold } = options
  const isFree = (position: BackupPosition): boolean =>
    !deletesHeld || (firstInHold !== undefined && newestFirst(position, firstInHold) <= 0)
  const older = backups.filter(
    (one) => newestFirst(verified, one) < 0 && isFree(one) && (one.standing ?? 'contained') === 'contained',
  )
  const names = [...new Set(older.map(({ name }) => name))].slice(0, backupsKept - 1)
  const used = new Map<BackupDisk, number>()
  const kept = older.filter(({ disk, name, bytes }) => {
    used.set(disk, (used.get(disk) ?? verified.bytes) + bytes)
    return names.includes(name) && (used.get(disk) ?? 0) <= options.bytesMax(disk)
  })
  const surplus: SurplusFile[] = [
    ...older.filter((one) => !kept.includes(one)),
    ...backups.filter(({ standing }) => standing === 'given-up' && !deletesHeld),
  ]
  // If the newest backup is damaged, the oldest one and the journal still reach the present.
  const neededIndex = (kept.at(-1) ?? verified).index
  for (const { journal, standing } of journals) {
    const { disk, files, end } = journal
    const closed = options.isJournalOpen(journal.id) ? files.slice(0, -1) : files
    for (const [at, { name, startIndex: index }] of closed.entries()) {
      const isReplaced = standing === 'contained' && (files[at + 1]?.startIndex ?? end.index) < neededIndex
      if (isReplaced ? isFree({ ...end, index }) : standing === 'given-up' && !deletesHeld) surplus.push({ disk, name })
    }
  }
  return surplus
}
