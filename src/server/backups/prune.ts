/**
 * Decides which backups and journal files a machine no longer needs (docs/RULES.md, history rules 1 and 5).
 *
 * Invariants: a file goes only if a verified backup of the leader's history replaces it, or if the operator has given up
 * its history. While deletes are held, only what was written during the hold may go, because a later journal may need an
 * old backup to start from. The last file of an open journal stays: it may be behind the backup now, but gets the later entries.
 */

import { assert } from '../../base/assert.ts'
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
  /** The indexes of backups that the check of the state needs, whatever their age and size. */
  readonly checkedIndexes: readonly number[]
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
  const kept = older.filter(({ disk, name, bytes, incarnation, index }) => {
    used.set(disk, (used.get(disk) ?? verified.bytes) + bytes)
    if (incarnation === verified.incarnation && options.checkedIndexes.includes(index)) return true
    return names.includes(name) && (used.get(disk) ?? 0) <= options.bytesMax(disk)
  })
  const surplus: SurplusFile[] = [
    ...older.filter((one) => !kept.includes(one)),
    ...backups.filter(({ standing }) => standing === 'given-up' && !deletesHeld),
  ]
  // If the newest backup is damaged, the oldest one and the journal still reach the present.
  const neededIndex = Math.min(verified.index, ...kept.map(({ index }) => index))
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

/**
 * States what no pruning may do, apart from the way in which `surplusFiles` decides. `verified` and the later backups of its
 * history stay, and so does each journal file with an entry after it.
 */
export function assertPrunable(standings: Standings, options: PruneOptions, { disk, name }: SurplusFile): void {
  const { verified, firstInHold, checkedIndexes } = options
  const backup = standings.backups.find((one) => one.disk === disk && one.name === name)
  const owner = standings.journals.find(
    ({ journal }) => journal.disk === disk && journal.files.some((file) => file.name === name),
  )
  const standing = (backup ?? owner)?.standing
  assert((backup ?? owner) !== undefined, `${name} is a backup or a journal file that the leader was asked about`)
  assert(standing !== 'later', `${name} is not pruned while it may be the only record of another history`)
  assert(!standings.deletesHeld || firstInHold !== undefined, `${name} is not pruned if it is from before a hold`)
  if (standing === 'given-up') return assert(!standings.deletesHeld, `${name} is not given up during a hold`)
  if (backup !== undefined) {
    assert(newestFirst(verified, backup) < 0, `${name} is pruned only after a newer backup was verified`)
    const isChecked = backup.incarnation === verified.incarnation && checkedIndexes.includes(backup.index)
    assert(!isChecked, `${name} is not pruned while it is the last good backup`)
  } else if (owner !== undefined) {
    const { files, end, id } = owner.journal
    const next = files[files.findIndex((file) => file.name === name) + 1]
    assert(next !== undefined || !options.isJournalOpen(id), `${name} is not pruned while it is written`)
    assert((next?.startIndex ?? end.index) <= verified.index, `${name} has no entry after the verified backup`)
  }
}
