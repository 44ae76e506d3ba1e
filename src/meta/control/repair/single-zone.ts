/**
 * Chunks whose available replicas are all in one zone although the cluster has more. Losing that zone loses them.
 *
 * A zone that is down still counts as a zone of the cluster here. So these chunks stay in the repair queue while it is
 * down: `status` reports them, and their repair starts when the zone returns.
 */

import { type CountedCopy, zonesOf } from '../../../core/repair/class.ts'
import type { RepairQueue } from '../../../core/repair/queue.ts'
import type { CopyPlan } from '../../../core/repair/slots.ts'
import type { ChunkFacts } from './chunk-facts.ts'
import type { Topology } from '../nodes/topology.ts'

export function isSingleZone(topology: Topology, wanted: number, counted: readonly CountedCopy[]): boolean {
  return wanted > 1 && topology.memberZones > 1 && zonesOf(counted) === 1
}

/** Reads every group of the repair queue. */
export function countSingleZone(topology: Topology, queue: RepairQueue<CopyPlan, ChunkFacts>): number {
  const matches = ({ wanted, replicas, stripe }: ChunkFacts): boolean =>
    stripe === undefined && isSingleZone(topology, wanted, topology.counted(replicas))
  let count = queue.runningCopies().filter(({ item }) => item.class !== 'surplus' && matches(item.facts)).length
  for (const { facts, size } of queue.groups) if (matches(facts)) count += size
  return count
}
