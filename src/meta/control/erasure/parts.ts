/** What the erasure coding controller needs from the other controllers. */

import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { Trim } from '../gc/trim.ts'
import type { Sessions } from '../nodes/sessions.ts'
import type { Topology } from '../nodes/topology.ts'
import type { Repair } from '../repair/repair.ts'
import type { ReplicaChanges } from '../runtime/replica-changes.ts'
import type { ReplicaVerifier } from '../verify/replica-verifier.ts'

export interface ErasureParts {
  readonly topology: Topology
  readonly sessions: Sessions
  readonly changes: ReplicaChanges
  readonly verifier: ReplicaVerifier
  readonly repair: Repair
  readonly trim: Trim
  /** True when all under-replicated chunks are known. */
  scanned(): boolean
  /** True while the chunk is being deleted from the disk, which rules it out as a target. */
  beingDeleted(disk: DiskNumber, chunk: ChunkId): boolean
  /** A copy to the disk was abandoned, so the replica may exist. */
  doubt(disk: DiskNumber, chunk: ChunkId): void
}
