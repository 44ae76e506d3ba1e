/** The plan for one copy or rebuild, and what the planners need to make it. */

import type { CountedCopy } from '../../../core/repair/class.ts'
import type { CopyPlan } from '../../../core/repair/slots.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../model/ids.ts'
import type { RepairClass } from '../../../model/states.ts'
import { lacksOnlyOtherMachine } from '../alone/repair-wait.ts'
import type { Sessions } from '../nodes/sessions.ts'
import type { Topology } from '../nodes/topology.ts'
import type { ChunkFacts } from './chunk-facts.ts'

export interface Plan extends CopyPlan {
  /** Bypasses the budgets of its nodes. */
  readonly urgent: boolean
  /** Set if it does so to keep up the minimum rate for this disk, whose replica it replaces. */
  readonly floorOf?: DiskNumber
  readonly targetDisk: DiskNumber
  /** A move that may take the room which other moves leave to clients. */
  readonly mayFill?: boolean
  /** Best first. */
  readonly sourceDisks: readonly DiskNumber[]
  /** Set if the chunk is decoded from these other members of its stripe, on these nodes. */
  readonly rebuild?: { readonly members: readonly ChunkId[]; readonly nodes: readonly NodeId[] }
}

export interface PlannerParts {
  readonly topology: Topology
  readonly sessions: Sessions
  /** True while the chunk is being deleted from the disk, which rules it out as a target. */
  beingDeleted(disk: DiskNumber, chunk: ChunkId): boolean
  /** Until when to wait for the node after a full cluster restart. 0: do not wait. */
  awaitedMs(node: NodeId): number
  /** The disk that the balancer is moving the chunk off. */
  moving(chunk: ChunkId): DiskNumber | undefined
  /** True if the disk is a target of the balancer. */
  takesMoved(disk: DiskNumber): boolean
}

/**
 * The lost or draining disk whose replica the next copy replaces; 0 if the chunk lists none. Undefined for a move that
 * can wait. A disk of unknown size counts as the largest.
 */
export function replacedDisk(
  { disks }: Topology,
  { wanted, replicas, moving }: ChunkFacts,
  counted: readonly CountedCopy[],
): { readonly disk: DiskNumber; readonly capacityBytes: number } | undefined {
  const staying = counted.filter(({ disk, leaving }) => !leaving || disk === moving)
  if (staying.length >= wanted) return undefined
  const disk = replicas.findLast((replica) => !staying.some((copy) => copy.disk === replica.disk))?.disk ?? 0
  let capacityBytes = disks.get(disk)?.capacityBytes ?? 0
  if (capacityBytes === 0)
    for (const other of disks.values()) capacityBytes = Math.max(capacityBytes, other.capacityBytes)
  return { disk, capacityBytes }
}

/**
 * True if the chunk lacks only replicas on machines that are down, and a new one could go only to a second node of a
 * machine that has one. That replica would be deleted again when the others return.
 */
export function wouldDoubleUp(
  topology: Topology,
  need: RepairClass,
  { wanted, replicas, stripe }: ChunkFacts,
  counted: readonly CountedCopy[],
): boolean {
  if (need !== 'degraded' || stripe !== undefined || counted.some(({ leaving }) => leaving)) return false
  const hasReplica = (machine: string | undefined): boolean => counted.some((copy) => copy.machine === machine)
  const { nodes } = topology.live
  if (nodes.length <= counted.length || !nodes.every(({ machine }) => hasReplica(machine))) return false
  const away = topology.returnable(replicas).filter((disk) => !hasReplica(topology.nodeOf(disk)?.machine))
  return counted.length + away.length >= wanted
}

/**
 * True if a removed machine has left too few for the chunk's replicas. A further one would share a machine, and move again
 * when a replacement joins. The chunk no longer lists the replica that it lost.
 */
function awaitsReplacement(topology: Topology, need: RepairClass, counted: readonly CountedCopy[]): boolean {
  if (need !== 'degraded' || topology.live.count.machine < 2 || counted.some(({ leaving }) => leaving)) return false
  const hasReplica = (machine: string): boolean => counted.some((copy) => copy.machine === machine)
  if (!topology.live.nodes.every(({ machine }) => hasReplica(machine))) return false
  return [...topology.nodes.values()].some(
    ({ record, machine }) => record.mode === 'decommissioned' && !hasReplica(machine),
  )
}

/** True if a new replica would be deleted again when a machine returns or joins. It then fills no disk beyond 80 %. */
export function isTemporary(
  topology: Topology,
  need: RepairClass,
  facts: ChunkFacts,
  counted: readonly CountedCopy[],
): boolean {
  return (
    wouldDoubleUp(topology, need, facts, counted) ||
    awaitsReplacement(topology, need, counted) ||
    lacksOnlyOtherMachine(topology, facts, counted)
  )
}
