/** What the repair queue says about stripes. A missing member is queued like a chunk, but is described in its own words. */

import { comesBack, type DiskView, locationOfNode } from '../nodes/views.ts'
import type { NodeDisks } from '../../../core/placement/spread.ts'
import { fitsIn } from '../../../core/erasure/layout.ts'
import type { MemberUnit } from '../../../model/erasure/scheme.ts'
import { type HealthFinding, withAdvice } from '../../../model/health-codes.ts'
import type { RepairClass } from '../../../model/states.ts'
import type { Topology } from '../nodes/topology.ts'
import type { ChunkFacts } from '../repair/chunk-facts.ts'
import { healthOf } from '../repair/redundancy.ts'
import type { Repair } from '../repair/repair.ts'

export interface StripeCounts {
  /** Members that have no valid replica and can be rebuilt. */
  readonly missing: number
  /** Members on a node with another member. Repair queues them as misplaced, but they protect as little as missing ones. */
  readonly sharing: number
  /** The missing and the sharing members of stripes that have no spare member. */
  readonly withoutSpare: number
  readonly sharingWithoutSpare: number
  /** Members that are missing or share a node, in stripes with more members than there are nodes in service. */
  readonly withoutNode: number
  /** The most members of such a stripe. */
  readonly nodesNeeded: number
  /** `disk` if the figures about nodes mean disks, because some of the stripes use several disks of a node. */
  readonly unit: MemberUnit
}

/** Reads every group of the repair queue. */
export function countStripes(topology: Topology, { queue }: Pick<Repair, 'queue'>): StripeCounts {
  const counts = {
    missing: 0,
    sharing: 0,
    withoutSpare: 0,
    sharingWithoutSpare: 0,
    withoutNode: 0,
    nodesNeeded: 0,
    unit: 'node' as MemberUnit,
  }
  const nodes = nodesInService(topology)
  const add = (need: RepairClass, { stripe, replicas, keptMs }: ChunkFacts, size: number): void => {
    if (stripe === undefined || need === 'surplus' || keptMs !== undefined) return
    const isMissing = need !== 'misplaced' && topology.counted(replicas).length === 0
    if (isMissing) counts.missing += size
    if (isMissing && need === 'last-copy') counts.withoutSpare += size
    const { spare } = healthOf(topology, stripe)
    // Only one member of a stripe is queued to move at a time, so it stands for the others.
    const sharing = need === 'misplaced' && stripe.summary?.crowding === stripe.unit ? (stripe.m - spare) * size : 0
    counts.sharing += sharing
    if (spare <= 0) counts.sharingWithoutSpare += sharing
    if (!isMissing && stripe.summary?.crowding !== stripe.unit) return
    if (stripe.unit === 'disk') counts.unit = 'disk'
    if (stripe.isUnsealing || (stripe.unit === 'node' ? nodes.length >= stripe.k + stripe.m : fitsIn(nodes, stripe)))
      return
    counts.withoutNode += size
    counts.nodesNeeded = Math.max(counts.nodesNeeded, stripe.k + stripe.m)
  }
  for (const { item } of queue.runningCopies()) add(item.class, item.facts, 1)
  for (const group of queue.groups) add(group.class, group.facts, group.size)
  return { ...counts, withoutSpare: counts.withoutSpare + counts.sharingWithoutSpare }
}

/** A node in maintenance counts, because it is expected back. */
function nodesInService({ nodes, disks }: Topology): NodeDisks[] {
  return [...nodes.values()].flatMap((node) => {
    const { mode } = node.record
    const serves = (disk: DiskView): boolean =>
      mode === 'maintenance' ? comesBack(disk) : mode === 'active' && node.health !== 'down' && disk.record.live
    const { length } = node.record.disks.flatMap((disk) => disks.get(disk) ?? []).filter(serves)
    return length === 0 ? [] : [{ ...locationOfNode(node), disks: length }]
  })
}

export function stripeCodes(topology: Topology, { withoutNode, nodesNeeded, unit }: StripeCounts): HealthFinding[] {
  if (withoutNode === 0) return []
  const text =
    unit === 'node'
      ? withAdvice(
          `erasure-coded stripes need ${nodesNeeded} storage nodes, but only ${nodesInService(topology).length} are in service`,
          'add a node or bring one back',
        )
      : withAdvice(
          `erasure-coded stripes need ${nodesNeeded} disks, spread over the machines, and too few are in service`,
          'start any machine that is down, and replace the disks or machines that are lost ("holdfast disk ls")',
        )
  return [{ code: 'STRIPES_NEED_NODE', severity: 'warning', ...text }]
}
