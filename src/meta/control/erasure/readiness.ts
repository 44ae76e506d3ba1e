/** Decides whether the cluster is fit for conversion now, and how wide its stripes can be. Reads only memory. */

import { membersMax } from '../../../core/erasure/keepers.ts'
import { formatScheme, type Scheme } from '../../../model/erasure/scheme.ts'
import type { ChunkId } from '../../../model/ids.ts'
import { type ParkReason, underReplicatedClasses } from '../../../model/states.ts'
import type { Topology } from '../nodes/topology.ts'
import type { NodeView } from '../nodes/views.ts'
import { noTargetReasons, type Repair } from '../repair/repair.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { ErasureParts } from './parts.ts'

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

/** Why no stripe may be made or unsealed now. Empty if nothing is in the way. */
export function clusterObstacle(context: LeaderContext, { repair, scanned }: ErasureParts): string {
  if (context.deletesHeld) return 'deletes are suspended after a recovery of the metadata'
  const [hold] = repair.holds.active
  if (hold !== undefined) return `repair is held: ${hold.reason}`
  const short = repairable(repair)
  if (short > 0) return `repair comes first: ${short} under-replicated ${short === 1 ? 'chunk' : 'chunks'}`
  return scanned() ? '' : 'the leader is looking for under-replicated chunks'
}

/** The most members of a stripe that one zone may have. */
export function zoneMaxOf(topology: Topology, m: number): number {
  return topology.memberZones > 1 ? m : Number.POSITIVE_INFINITY
}

/** Includes nodes that are down, so that an outage does not make stripes narrower. */
function memberNodes({ nodes, disks }: Topology): NodeView[] {
  return [...nodes.values()].filter(
    ({ record }) =>
      record.mode !== 'draining' &&
      record.mode !== 'decommissioned' &&
      record.disks.some((disk) => disks.get(disk)?.record.removed === false),
  )
}

function capacityOf(topology: Topology, nodes: readonly NodeView[], m: number): number {
  const zones = nodes.map(({ record }) => record.zone)
  return membersMax(zones, zoneMaxOf(topology, m))
}

/** The policy's scheme, with fewer data members if uneven zones leave no place for all of them. */
export function fittedScheme(topology: Topology, { k, m }: Scheme): Scheme {
  const nodes = memberNodes(topology)
  const width = capacityOf(topology, nodes, m) - m
  return { k: nodes.length < k + m || width < m ? k : Math.min(k, width), m }
}

/** Why the nodes cannot take stripes of the policy now. Empty if they can. */
export function schemeObstacle(context: LeaderContext, { topology, sessions }: ErasureParts, policy: Scheme): string {
  if (context.config.placement.scatterWidth > 0) return 'erasure coding cannot be combined with --scatter-width'
  const { k, m } = fittedScheme(topology, policy)
  const usable = memberNodes(topology).filter(({ record }) =>
    record.disks.some((disk) => topology.disks.get(disk)?.healthy === true && sessions.ofDisk(disk) !== undefined),
  )
  const needs = `${formatScheme(policy)} needs ${k + m} healthy nodes`
  if (usable.length < k + m) return `${needs}, and the cluster has ${usable.length}`
  return capacityOf(topology, usable, m) < k + m ? `${needs} with at most ${m} in one zone` : ''
}
