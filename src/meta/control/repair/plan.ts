/** The plan for one copy or rebuild, and what the planners need to make it. */

import type { CopyPlan } from '../../../core/repair/slots.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../model/ids.ts'
import type { Sessions } from '../nodes/sessions.ts'
import type { Topology } from '../nodes/topology.ts'

export interface Plan extends CopyPlan {
  /** Bypasses the rate limit. */
  readonly urgent: boolean
  readonly targetDisk: DiskNumber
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
