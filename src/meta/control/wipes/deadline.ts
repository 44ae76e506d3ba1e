/** How long the disks may take to remove erased data, and which of them cannot begin. */

import { limits } from '../../../model/limits.ts'
import type { Topology } from '../nodes/topology.ts'
import { type DiskView, isUnavailable } from '../nodes/views.ts'

export const hourMs = 3_600_000
/** About 12 MiB a second, which a busy disk has at the default rate of compaction. */
const bytesPerMs = 2 ** 40 / (24 * hourMs)

/** At worst, a wipe reads all data. A small chunk costs a lookup, however few bytes it has. */
function workBytesOf({ heard, liveBytes, usedBytes, chunks }: DiskView): number {
  return heard ? Math.max(liveBytes, chunks * limits.inlineBytesMax) : usedBytes
}

/** An hour, and a day for each TiB on the fullest disk. */
export function wipeDurationMs({ disks }: Topology): number {
  const bytes = [...disks.values()].reduce((most, disk) => Math.max(most, workBytesOf(disk)), 0)
  return Math.ceil(hourMs + bytes / bytesPerMs)
}

export function canWipe(topology: Topology, { number, record, absent }: DiskView): boolean {
  const isWritable = record.state === 'ok' || record.state === 'suspect'
  return isWritable && !absent && !isUnavailable(record, topology.nodeOf(number))
}
