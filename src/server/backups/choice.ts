/** The pure choices of a round of backups (docs/RULES.md, scale rule 9 and history rule 12). */

import type { StoredBackup } from './disk.ts'
import type { Standings } from './standing.ts'

export interface RoundFacts {
  /** The disks hold an intact copy of the backup that the leader has recorded for this machine. */
  readonly hasBackup: boolean
  readonly isDue: boolean
  /** Something has happened for which no journal can stand in. */
  readonly needsFull: boolean
  /** `broken`: it has a gap, or its replay would cost more than a backup. `none`: the machine keeps no journal. */
  readonly journal: 'continues' | 'broken' | 'none'
}

/** `renew`: verify the journal, and let it stand in for a new backup. */
export function chooseStep({ hasBackup, isDue, needsFull, journal }: RoundFacts): 'keep' | 'renew' | 'take' {
  if (!hasBackup || journal === 'broken') return 'take'
  if (!isDue) return 'keep'
  return needsFull || journal === 'none' ? 'take' : 'renew'
}

/** The copies that need no second reading: they were verified when they were stored, and none is shorter than another. */
export function largeCopies(
  recorded: Standings['backups'],
  verified: readonly StoredBackup[],
  largeBytes: number,
): StoredBackup[] {
  const same = verified.filter(({ name }) => name === recorded[0]?.name)
  const longest = Math.max(...[...recorded, ...same].map(({ bytes }) => bytes))
  if (longest <= largeBytes) return []
  return recorded.filter(({ bytes, standing }) => bytes === longest && standing === 'contained')
}

/**
 * True if the machine's own member is to send the backup, because only such a backup checks its state. A large one that cannot
 * be paced comes from a follower, which spares the leader.
 */
export function asksOwnMember({ backups }: Standings, isPaced: boolean, largeBytes: number): boolean {
  return isPaced || (backups[0]?.bytes ?? 0) <= largeBytes
}
