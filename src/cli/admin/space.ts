/** The cluster's capacity in one line, for `status` and the console. */

import { sumSpace } from '../../model/disks/space.ts'
import type { StatusNode } from '../../sdk/api/admin-types.ts'
import type { BackupClaim } from '../../sdk/api/space-types.ts'
import { plural, showBytes, showTime } from '../format.ts'

/** The disks whose space counts: those that have reported, have not failed, and are on a node that is not down. */
export function usableDisks(nodes: readonly StatusNode[]): StatusNode['disks'] {
  return nodes
    .filter(({ health }) => health !== 'down')
    .flatMap((node) => node.disks.filter(({ heard, state }) => heard && state !== 'failed'))
}

export function showSpace(nodes: readonly StatusNode[]): string {
  const disks = usableDisks(nodes)
  if (disks.length === 0) return 'unknown'
  const { filesystems, capacityBytes, freeForNewBytes } = sumSpace(disks)
  // Older nodes do not name their filesystems, so those may be counted more than once.
  const isExact = disks.length === 1 || disks.every(({ filesystem }) => filesystem !== '')
  const free = `${showBytes(freeForNewBytes)} free of ${showBytes(capacityBytes)} on ${plural(filesystems, 'filesystem')}`
  return isExact ? free : `at most ${free}`
}

/** Continues the words "its data". */
export function showBackupClaim({ state, keptUntilMs, givenUpMs, replicated }: BackupClaim): string {
  if (givenUpMs !== null) return `was given up at ${showTime(givenUpMs)} UTC for lack of space`
  const until = `kept until ${showTime(keptUntilMs)} UTC`
  if (state !== 'kept') return `was ${until}`
  return `is ${until} while space allows${replicated ? '' : ' and the leader stays the same (see "holdfast upgrade")'}`
}

export function showNewestBackup(claim: BackupClaim): string {
  return `${showTime(claim.createdMs)} UTC; its data ${showBackupClaim(claim)}`
}
