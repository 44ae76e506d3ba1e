/**
 * Simulates a drain to check that the data fits. Like placement, it prefers the eligible node with the most space.
 *
 * Summing free space is not enough: with four nodes and three replicas, each chunk has only one possible target. Disks
 * on one filesystem share their free space. Space does not count if using it would share a node or machine needlessly.
 */

import { addedOverlap, type DiskLocation, lowest } from '../../../core/placement/spread.ts'
import type { Topology } from '../nodes/topology.ts'
import { type DiskView, isWritable, type NodeView } from '../nodes/views.ts'
import type { GarbageUsage } from '../space/usage.ts'
import type { DiskNumber } from '../../../model/ids.ts'

/** The free space of one filesystem, including that of deleted data whose claims yield to a drain. */
interface Pool {
  freeBytes: number
}

/** Undo frees a full disk only once the drain has begun. */
export function yieldsRoom(topology: Topology, number: DiskNumber): boolean {
  const disk = topology.disks.get(number)
  return disk !== undefined && disk.undoBytes > 0 && isWritable(disk, topology.nodeOf(number))
}

export class DrainCapacity {
  /** Bytes to move, and how many of them fit. */
  moveBytes = 0
  roomBytes = 0
  readonly #pools: (DiskLocation & { readonly pool: Pool })[] = []

  /** `takers`: the target nodes. `leaving`: other draining nodes, which compete for the same space. */
  constructor(topology: Topology, takers: readonly NodeView[], leaving: readonly NodeView[], deleted?: GarbageUsage) {
    const disksOf = (nodes: readonly NodeView[]): DiskView[] =>
      nodes.flatMap(({ record }) => record.disks.flatMap((number) => topology.disks.get(number) ?? []))
    const pools = new Map<string | number, Pool>()
    for (const disk of disksOf(takers)) {
      if (disk.weight === 0 && !yieldsRoom(topology, disk.number)) continue
      const key = disk.filesystem || disk.number
      const pool = pools.get(key) ?? { freeBytes: topology.roomForMoves(disk) }
      const { due = 0, grace = 0, undo = 0, backup = 0 } = deleted?.onDisk(disk.number) ?? {}
      pool.freeBytes += due + grace + undo + backup
      pools.set(key, pool)
      // Zones are left out, because a drain may give one up down to --min-zones.
      this.#pools.push({ disk: disk.number, node: disk.record.node, machine: disk.machine, zone: '', pool })
    }
    const freeBytes = [...pools.values()].reduce((sum, pool) => sum + pool.freeBytes, 0)
    const claimed = disksOf(leaving).reduce((sum, { liveBytes }) => sum + liveBytes, 0)
    for (const pool of pools.values()) pool.freeBytes *= Math.max(0, 1 - claimed / Math.max(1, freeBytes))
  }

  /** Places replicas until the chunk has `wanted` again. `keepers`: the replicas that stay. */
  move(bytes: number, wanted: number, keepers: readonly DiskLocation[]): void {
    const holders = [...keepers]
    this.moveBytes += (wanted - keepers.length) * bytes
    while (holders.length < wanted) {
      const free = this.#pools.filter(({ disk }) => !holders.some((holder) => holder.disk === disk))
      const [best] = lowest(
        lowest(free, (target) => addedOverlap(holders, target)),
        ({ pool }) => -pool.freeBytes,
      )
      if (best === undefined || best.pool.freeBytes < bytes) return
      best.pool.freeBytes -= bytes
      this.roomBytes += bytes
      holders.push(best)
    }
  }
}
