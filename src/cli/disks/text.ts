/** What the command line and the console say about disks. */

import type { DiskAction } from '../../model/disks/changes.ts'
import { diskName } from '../../model/disks/name.ts'
import type { DiskDirected, ListedDisk } from '../../sdk/disks/types.ts'
import { plural, showBytes, table } from '../format.ts'

function isSmartUnread({ usage, smart }: ListedDisk): boolean {
  return usage !== null && (smart === 'unknown' || smart === 'stale')
}

export function lacksSmart(disks: readonly ListedDisk[]): boolean {
  return disks.some(isSmartUnread)
}

/** For how many of the working disks SMART is read, and why not for the others. */
export function showSmartCoverage(disks: readonly ListedDisk[]): string[] {
  const working = disks.filter(({ usage }) => usage !== null)
  const unread = working.filter(isSmartUnread)
  const reasons = new Set(
    unread.flatMap(({ machine, smartReason }) => (smartReason ? `on ${machine}, ${smartReason}` : [])),
  )
  const why =
    unread.length === 0 ? '' : `: ${[...[...reasons].slice(0, 3), 'see "holdfast help disks/smart"'].join('; ')}`
  if (working.length === 0) return []
  return [`SMART is read for ${working.length - unread.length} of ${plural(working.length, 'working disk')}${why}`]
}

export function showDiskProblems(disks: readonly ListedDisk[]): string[] {
  return disks.flatMap((disk) => [
    ...(['ok', 'offline'].includes(disk.state) ? [] : [`${diskName(disk)} is ${disk.state}: ${disk.reason}`]),
    ...(disk.smart === 'failing' ? [`${diskName(disk)} is failing: ${disk.smartReason}`] : []),
  ])
}

export function showDisks(disks: readonly ListedDisk[]): string {
  if (disks.length === 0) return 'the cluster has no disk'
  const rows = disks.map(({ number, machine, path, serial, state, draining, smart, usage }) => [
    String(number || '-'),
    machine,
    path || '-',
    serial || '-',
    draining ? `${state}, draining` : state,
    smart,
    String(usage?.chunks ?? '-'),
    usage === null ? '-' : `${showBytes(usage.usedBytes)} of ${showBytes(usage.capacityBytes)}`,
  ])
  const columns = ['DISK', 'MACHINE', 'PATH', 'SERIAL', 'STATE', 'SMART', 'CHUNKS', 'FILESYSTEM USED']
  return [table(columns, rows, ['DISK', 'CHUNKS']), '', ...showDiskProblems(disks), ...showSmartCoverage(disks)]
    .join('\n')
    .trimEnd()
}

export function showDirected(action: DiskAction, done: DiskDirected): string {
  const { before, disk, draining, lostChunks, dataDirectory } = done
  const lines = disk === null ? [] : [`${diskName(disk)} is in service`]
  if (before === null || action === 'activate' || before.number === disk?.number) return lines.join('\n')
  if (draining)
    lines.push(`${diskName(before)} is being drained: leave it mounted until "holdfast disk ls" no longer lists it`)
  else if (before.number !== 0 || disk === null)
    lines.push(`${diskName(before)} is removed: keep the drive until "holdfast status" says healthy`)
  if (dataDirectory !== '') {
    const advice = 'before you take the drive out, stop the server and copy that directory'
    lines.push(`the keys and metadata in ${dataDirectory} are on the same drive, and do not move: ${advice}`)
  }
  if (lostChunks > 0) {
    const rescue = `If the drive works again, mount it and run "holdfast disk add ${before.machine}:PATH"`
    lines.push(`${plural(lostChunks, 'chunk')} had no other copy: "holdfast fsck" names the objects. ${rescue}`)
  }
  return lines.join('\n')
}
