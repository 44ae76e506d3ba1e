/** Decides whether the cluster is fit for conversion now, and how wide its stripes can be. Reads only memory. */

import {
  failuresSurvived,
  hostLevelOf,
  layoutIn,
  limitsOf,
  machinesSurvived,
  placesOf,
  sizesOf,
  stripeLayout,
} from '../../../core/erasure/layout.ts'
import type { NodeLocation } from '../../../core/placement/spread.ts'
import { formatScheme, type MemberUnit, type PlacedScheme, type Scheme } from '../../../model/erasure/scheme.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { copiesDefault } from '../../../model/limits.ts'
import { type ParkReason, underReplicatedClasses } from '../../../model/states.ts'
import type { Topology } from '../nodes/topology.ts'
import { isWritable } from '../nodes/views.ts'
import { replicasAmong } from '../placement/write-capacity.ts'
import { noTargetReasons, type Repair } from '../repair/repair.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { ErasureParts } from './parts.ts'
import { awaitedChunks } from '../refill/status.ts'

/** Repair can do nothing for such a chunk until a node joins or returns. */
const hopeless: readonly ParkReason[] = [...noTargetReasons, 'source-away']

/** Under-replicated chunks that repair can fix. Lost chunks are not in its queue. */
function repairable({ queue }: Repair): number {
  if (queue.short === 0) return 0
  const stuck = queue.countParked(
    (reason, { class: need }) => hopeless.includes(reason) && underReplicatedClasses.includes(need),
  )
  return queue.short - stuck
}

/** True while repair is making a replica of the chunk, or will. */
export function isBeingRepaired({ queue }: Repair, chunk: ChunkId): boolean {
  const at = queue.get(chunk)?.at
  return at !== undefined && !hopeless.some((reason) => reason === at)
}

/** Why no stripe may be made or unsealed now. Empty if nothing is in the way. `isUrgent`: a restore needs the space. */
export function clusterObstacle(
  context: LeaderContext,
  { repair, scanned, topology }: ErasureParts,
  isUrgent = false,
): string {
  if (topology.pair.writing !== undefined) return `machine ${topology.pair.writing.machine} writes alone`
  if (context.deletesHeld) return 'deletes are suspended after a recovery of the metadata'
  if (!isUrgent && awaitedChunks(context) > 0) return 'the restore from the archive has not finished'
  const [hold] = repair.holds.active
  if (hold !== undefined) return `repair is held: ${hold.reason}`
  const short = repairable(repair)
  if (short > 0) return `repair comes first: ${short} under-replicated ${short === 1 ? 'chunk' : 'chunks'}`
  return scanned() ? '' : 'the leader is looking for under-replicated chunks'
}

/** True if new data depends on disks that are short of space, for its replicas or for its stripes. */
export function isPressed(topology: Topology, { k, m }: Scheme): boolean {
  const writable = [...topology.disks.values()].filter((disk) => isWritable(disk, topology.nodeOf(disk.number)))
  const roomy = writable.filter(({ isShort }) => !isShort)
  if (roomy.length === writable.length) return false
  const wanted = Math.min(copiesDefault, replicasAmong(topology, writable))
  return roomy.length < k + m || replicasAmong(topology, roomy) < wanted
}

/** True if a stripe in these places survives as many machine failures as the cluster allows when all nodes are up. */
export function isSpreadEnough(
  { members }: Topology,
  places: readonly NodeLocation[],
  m: number,
  unit: MemberUnit,
): boolean {
  const best = layoutIn(members.nodes, { k: places.length - m, m, unit })
  return failuresSurvived(sizesOf(places, hostLevelOf(members.nodes, unit)), m) >= machinesSurvived(best, m)
}

/**
 * The policy's scheme, with fewer data members if the zones or machines leave no place for all of them. Nodes that are
 * down count, so that an outage does not make stripes narrower.
 */
export function fittedScheme(topology: Topology, policy: Scheme): PlacedScheme {
  const { members } = topology
  const placed = topology.placedScheme(policy)
  const { k, m, unit } = placed
  const width = layoutIn(members.nodes, placed).length - m
  return members.count[unit] < k + m || width < m ? placed : { ...placed, k: width }
}

/** Why the nodes cannot take stripes of the policy now. Empty if they can. */
export function schemeObstacle(context: LeaderContext, { topology, sessions }: ErasureParts, policy: Scheme): string {
  if (context.config.placement.scatterWidth > 0) return 'erasure coding cannot be combined with --scatter-width'
  const { k, m, unit } = fittedScheme(topology, policy)
  const level = hostLevelOf(topology.members.nodes, unit)
  const isUsable = (disk: DiskNumber): boolean =>
    topology.disks.get(disk)?.healthy === true && !topology.isDraining(disk) && sessions.ofDisk(disk) !== undefined
  const nodes = topology.members.nodes
    .map((one) => ({ ...one, disks: topology.nodes.get(one.node)?.record.disks.filter(isUsable).length ?? 0 }))
    .filter(({ disks }) => disks > 0)
  const usable = placesOf(nodes, unit, level)
  const needs = `${formatScheme(policy)} needs ${k + m} healthy ${unit}s`
  if (usable.length < k + m) return `${needs}, and the cluster has ${usable.length}`
  const layout = stripeLayout(usable, k + m, { ...limitsOf(topology.members.nodes, m), machine: k + m })
  if (layout.length < k + m) return `${needs} with at most ${m} in one zone`
  if (isSpreadEnough(topology, layout, m, unit)) return ''
  return machinesSurvived(layout, m) === 0
    ? `${needs} with at most ${m} on one ${level}`
    : `${needs} on more ${level}s than are healthy now`
}
