/** The cluster's space and the claims on it, for `status`, `doctor` and the console. */

import { diskName } from '../../model/disks/name.ts'
import { sumSpace, showForecast } from '../../model/disks/space.ts'
import { shortList } from '../../model/short-list.ts'
import type { ClusterStatus, StatusNode } from '../../sdk/api/admin-types.ts'
import type { BackupClaim } from '../../sdk/api/space-types.ts'
import { repairRoomOf } from '../../sdk/disks/repair-room.ts'
import { showUsable } from '../erasure/text.ts'
import { plural, showBytes, showTime } from '../format.ts'
import { showRescue } from '../rescue/text.ts'
import { showUndoStatus } from '../undo/text.ts'

/** The disks whose space counts: those that have reported, have not failed, and are on a node that is not down. */
export function usableDisks(nodes: readonly StatusNode[]): StatusNode['disks'] {
  return nodes
    .filter(({ health }) => health !== 'down')
    .flatMap((node) => node.disks.filter(({ heard, state }) => heard && state !== 'failed'))
}

export function showSpace({ nodes, space }: ClusterStatus): string {
  const disks = usableDisks(nodes)
  if (disks.length === 0) return 'unknown'
  const { filesystems, capacityBytes, freeForNewBytes } = sumSpace(disks)
  // Older nodes do not name their filesystems, so those may be counted more than once.
  const isExact = disks.length === 1 || disks.every(({ filesystem }) => filesystem !== '')
  const free = `${showBytes(freeForNewBytes)} free of ${showBytes(capacityBytes)} on ${plural(filesystems, 'filesystem')}`
  const used = space ? `${showBytes(space.liveBytes)} live, ${showBytes(space.reclaimableBytes)} reclaimable, ` : ''
  return `${used}${isExact ? '' : 'at most '}${free}`
}

/** Labelled lines: the space, what keeps the reclaimable part, the reach of undo, and the newest backup. */
export function showSpaceLines(status: ClusterStatus): string[][] {
  const { space, codes } = status
  const lines = [['space', showSpace(status)]]
  if (space && space.reclaimableBytes > 0) {
    const { pending, grace, backup: forBackup, download, held, undo } = space.reclaimable
    const areDeletesHeld = codes.some(({ code }) => code === 'DELETES_HELD')
    const parts = [
      [pending, 'being freed'],
      [undo, 'kept for undo'],
      [grace, 'in the grace period'],
      [forBackup, 'kept for the newest backup'],
      [download, 'kept for downloads'],
      [held, areDeletesHeld ? 'held until "holdfast deletes resume"' : 'held by --gc-grace'],
    ] as const
    lines.push([
      '  deleted',
      parts.flatMap(([bytes, why]) => (bytes > 0 ? [`${showBytes(bytes)} ${why}`] : [])).join(', '),
    ])
  }
  if (space?.usable) lines.push(['  usable', showUsable(space.usable)])
  const forecast = showForecast(space ?? {})
  if (forecast !== '') lines.push(['  lasts', forecast])
  if (status.undo) lines.push(['undo', showUndoStatus(status.undo)])
  const backup = showLastBackup(status)
  if (backup !== undefined) lines.push(['backup', backup])
  const rescue = showRescue(status)
  return rescue === undefined ? lines : [...lines, ['rescue', rescue]]
}

export function hasRepairRoom(status: ClusterStatus): boolean {
  const room = repairRoomOf(status)
  return room?.hasSpareDisk === true && room.lackingBytes === 0
}

/** One line for `doctor`, or none while that is not known. */
export function showRepairRoom(status: ClusterStatus): string[] {
  const room = repairRoomOf(status)
  if (room === undefined) return []
  const { disk, hasSpareDisk, lackingBytes } = room
  if (hasRepairRoom(status)) return ['repair has room for the loss of any one disk']
  const lacks = hasSpareDisk ? `lacks about ${showBytes(lackingBytes)}` : 'has no spare disk'
  return [`repair ${lacks} for the loss of ${diskName(disk)}: full protection would return only with a replacement`]
}

/** The claim may belong to an earlier backup, if the last one has none. */
function showLastBackup({ backup: claim, lastBackup: last }: ClusterStatus): string | undefined {
  const newest = last ?? claim
  if (!newest) return undefined
  const holders = last?.machines.flatMap(({ machine, stale }) => (stale ? [] : [machine])).sort() ?? []
  const where = holders.length === 0 ? '' : `, recent on ${shortList(holders)}`
  const when = `${showTime(newest.createdMs)} UTC${last?.stale === true ? ' (stale)' : ''}${where}`
  if (!claim) return when
  const isOwn = claim.index === newest.index || holders.length > 0
  return `${when}; ${isOwn ? 'its data' : `the data of the backup of ${showTime(claim.createdMs)} UTC`} ${showBackupClaim(claim)}`
}

/** Continues the words "its data". */
export function showBackupClaim({ state, keptUntilMs, givenUpMs, replicated, automatic }: BackupClaim): string {
  if (givenUpMs !== null) return `was given up at ${showTime(givenUpMs)} UTC for lack of space`
  const until = `kept until ${showTime(keptUntilMs)} UTC`
  if (state !== 'kept') return `was ${until}`
  if (automatic === true) return `is kept at least until ${showTime(keptUntilMs)} UTC while space allows`
  return `is ${until} while space allows${replicated ? '' : ' and the leader stays the same (see "holdfast upgrade")'}, unless a newer manual backup replaces it`
}
