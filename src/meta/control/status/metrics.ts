/** The controllers' metrics. They come from memory, so a scrape reads no metadata. */

import type { AppliedRecord } from '../../../core/meta/schema/records.ts'
import { parkReasons, repairClasses, repairHolds } from '../../../model/states.ts'
import type { Sample } from '../../../ports/metrics.ts'
import { countsOf } from './cluster-status.ts'
import type { Repair } from '../repair/repair.ts'
import { remainingBytes } from '../repair/backlog.ts'
import type { Topology } from '../nodes/topology.ts'
import type { DiskChecks } from '../reconcile/disk-checks.ts'
import { checkingChunks } from './checking-status.ts'

export type Totals = Pick<AppliedRecord, 'chunks' | 'objects' | 'bytes'>

/** Nodes, capacity, and chunks by redundancy as known to the repair queue. */
export function clusterSamples(
  topology: Topology,
  repair: Repair,
  checks: DiskChecks,
  { chunks, objects, bytes }: Totals,
  restoring: number,
): Sample[] {
  const { lost, lastCopy, atRisk, degraded, short, exposed } = countsOf(repair, topology)
  const checking = checkingChunks(checks, chunks - short - restoring)
  const states = {
    full: Math.max(0, chunks - short - checking - restoring),
    ...(restoring > 0 && { restoring }),
    checking,
    lost,
    'last-copy': lastCopy,
    'at-risk': atRisk,
    degraded,
  }
  const nodes = [...topology.nodes.values()].filter(({ record }) => record.mode !== 'decommissioned')
  const space = topology.space()
  return [
    { name: 'holdfast_chunks_single_zone', value: exposed.singleZone },
    { name: 'holdfast_chunks_single_machine', value: exposed.singleMachine },
    { name: 'holdfast_chunks_poorly_spread', value: exposed.poorlySpread },
    { name: 'holdfast_capacity_bytes', value: space.capacityBytes },
    { name: 'holdfast_available_bytes', value: space.freeForNewBytes },
    { name: 'holdfast_node_address_problems', value: nodes.filter((node) => node.addressProblem !== '').length },
    { name: 'holdfast_objects', value: objects },
    { name: 'holdfast_object_bytes', value: bytes },
    ...nodes.map(({ id, health, record: { zone, mode } }) => ({
      name: 'holdfast_node_up' as const,
      value: health === 'up' ? 1 : 0,
      labels: { node: id, zone, mode },
    })),
    ...Object.entries(states).map(([state, value]) => ({ name: 'holdfast_chunks' as const, value, labels: { state } })),
  ]
}

/** Repair backlog, activity and holds. `surplus`: the number of over-replicated chunks. */
export function repairSamples(repair: Repair, surplus: number, totals: Totals): Sample[] {
  const { queue, holds, budget } = repair
  const parked = queue.parkedCounts()
  const held = new Set(holds.active.map(({ hold }) => hold))
  return [
    ...repairClasses.map((name) => ({
      name: 'holdfast_repair_queue_chunks' as const,
      value: name === 'surplus' ? surplus : queue.count(name),
      labels: { class: name },
    })),
    ...parkReasons.map((reason) => ({
      name: 'holdfast_repair_parked_chunks' as const,
      value: parked.get(reason) ?? 0,
      labels: { reason },
    })),
    ...repairHolds.map((hold) => ({
      name: 'holdfast_repair_held' as const,
      value: held.has(hold) ? 1 : 0,
      labels: { hold },
    })),
    { name: 'holdfast_repair_running_copies', value: queue.running },
    { name: 'holdfast_repair_remaining_bytes', value: remainingBytes(repair, totals) },
    { name: 'holdfast_repair_budget_bytes_per_second', value: budget.view().bytesPerSecond },
  ]
}
