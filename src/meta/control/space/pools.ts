/** Groups the disks into the pools of space that the warnings judge. */

import type { Pool } from '../../../core/space/outlook.ts'
import { diskName } from '../../../model/disks/name.ts'
import { copiesDefault } from '../../../model/limits.ts'
import type { Topology } from '../nodes/topology.ts'
import { type DiskView, isLeaving } from '../nodes/views.ts'
import type { GarbageUsage } from './usage.ts'

export interface DataPool extends Pool {
  readonly disks: readonly DiskView[]
}

function groupsOf(disks: readonly DiskView[], keyOf: (disk: DiskView) => string): [DiskView, ...DiskView[]][] {
  const groups = new Map<string, [DiskView, ...DiskView[]]>()
  for (const disk of disks) {
    const group = groups.get(keyOf(disk))
    if (group === undefined) groups.set(keyOf(disk), [disk])
    else group.push(disk)
  }
  return [...groups.values()]
}

function filesystemOf({ filesystem, number }: DiskView): string {
  return filesystem || String(number)
}

function yieldingBytes({ number }: DiskView, usage: GarbageUsage): number {
  const { due, grace, undo, backup, download } = usage.onDisk(number)
  return due + grace + undo + backup + download
}

/** What these disks give back when their filesystem runs short. */
export function reclaimableBytes(disks: readonly DiskView[], usage: GarbageUsage): number {
  return disks.reduce(
    (sum, disk) => sum + disk.compactableBytes + Math.min(disk.liveBytes, yieldingBytes(disk, usage)),
    0,
  )
}

/**
 * One pool for each machine, or for each filesystem of a single machine. `needed`: how many of them a chunk needs for
 * all its replicas. A pool with a disk that this leader has not heard is left out, and assumed to have room.
 */
export function dataPools(topology: Topology, usage: GarbageUsage): { pools: DataPool[]; needed: number } {
  const usable = [...topology.disks.values()].filter((disk) => {
    const node = topology.nodes.get(disk.record.node)
    return node !== undefined && !isLeaving(disk, node) && !disk.gone && ['ok', 'suspect'].includes(disk.record.state)
  })
  const machines = groupsOf(usable, ({ machine }) => machine)
  const filesystems = groupsOf(usable, filesystemOf)
  const isByMachine = machines.length > 1 || filesystems.length === 1
  const groups = isByMachine ? machines : filesystems
  const heard = groups.filter((disks) => disks.every((disk) => disk.heard))
  const pools = heard.map((disks): DataPool => {
    const [first] = disks
    const sums = { capacityBytes: 0, freeBytes: 0, storedBytes: 0 }
    for (const shared of groupsOf(disks, filesystemOf)) {
      sums.capacityBytes += shared[0].capacityBytes
      sums.freeBytes += Math.max(...shared.map(({ freeForNewBytes }) => freeForNewBytes))
      sums.freeBytes += reclaimableBytes(topology.filesystems.groupOf(shared[0]), usage)
    }
    for (const disk of disks) sums.storedBytes += Math.max(0, disk.liveBytes - yieldingBytes(disk, usage))
    const key = isByMachine ? `machine ${first.machine}` : `disk ${first.number}`
    return { ...sums, disks, key, name: isByMachine && disks.length > 1 ? key : diskName(first) }
  })
  return { pools, needed: Math.min(groups.length, topology.limited(copiesDefault)) - (groups.length - heard.length) }
}
