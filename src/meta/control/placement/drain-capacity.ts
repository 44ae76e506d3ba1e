/**
 * Simulates a drain to check that the data fits. Like placement, it prefers the eligible node with the most space.
 *
 * Summing free space is not enough: with four nodes and three replicas, each chunk has only one possible target. Disks
 * on one filesystem share their free space.
 */

import type { NodeId } from '../../../model/ids.ts'
import type { Topology } from '../nodes/topology.ts'
import type { DiskView, NodeView } from '../nodes/views.ts'

/** The free space of one filesystem. */
interface Pool {
  freeBytes: number
}

export class DrainCapacity {
  /** Bytes to move, and how many of them fit. */
  moveBytes = 0
  roomBytes = 0
  readonly #pools: (readonly [NodeId, Pool])[] = []

  /** `takers`: the target nodes. `leaving`: other draining nodes, which compete for the same space. */
  constructor(topology: Topology, takers: readonly NodeView[], leaving: readonly NodeView[]) {
    const disksOf = (nodes: readonly NodeView[]): DiskView[] =>
      nodes.flatMap(({ record }) => record.disks.flatMap((number) => topology.disks.get(number) ?? []))
    const pools = new Map<string | number, Pool>()
    for (const disk of disksOf(takers)) {
      const freeBytes = topology.roomForMoves(disk)
      if (freeBytes === 0) continue
      const key = disk.filesystem || disk.number
      const pool = pools.get(key) ?? { freeBytes }
      pools.set(key, pool)
      this.#pools.push([disk.record.node, pool])
    }
    const freeBytes = [...pools.values()].reduce((sum, pool) => sum + pool.freeBytes, 0)
    const claimed = disksOf(leaving).reduce((sum, { liveBytes }) => sum + liveBytes, 0)
    for (const pool of pools.values()) pool.freeBytes *= Math.max(0, 1 - claimed / freeBytes)
  }

  /** Places replicas until the chunk has `wanted` again. `keepers`: the nodes that keep theirs. */
  move(bytes: number, wanted: number, keepers: readonly NodeId[]): void {
    const holders = [...keepers]
    this.moveBytes += (wanted - keepers.length) * bytes
    while (holders.length < wanted) {
      let best: { readonly id: NodeId; readonly pool: Pool } | undefined
      for (const [id, pool] of this.#pools) {
        const isBetter = pool.freeBytes >= bytes && pool.freeBytes > (best?.pool.freeBytes ?? 0)
        if (isBetter && !holders.includes(id)) best = { id, pool }
      }
      if (best === undefined) return
      best.pool.freeBytes -= bytes
      this.roomBytes += bytes
      holders.push(best.id)
    }
  }
}
