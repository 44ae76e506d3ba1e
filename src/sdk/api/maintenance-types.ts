/** Public types of `store.admin.nodes` (node modes and their impact on redundancy), `.balance` and `.fsck`. */

import type { CallLimits } from './call-limits.ts'
import type { WorkProgress } from '../../model/tasks/progress.ts'

/** The impact on redundancy of losing one node or disk. Only valid, available replicas are counted. */
export interface NodeImpact {
  /** Chunks with a replica there. 0 for a failed or missing disk, whose chunks still appear in the counts below. */
  readonly chunks: number
  /** Chunks that would have no replica left. */
  readonly lost: number
  /** Chunks that would have one replica left and need more. */
  readonly lastCopy: number
  /** Chunks that would fall below their minimum replicas (a majority, or `--min-copies`). Includes the two above. */
  readonly belowFloor: number
  /** Additional chunks that would be in fewer zones than `--min-zones`. For a drain: after it has finished. */
  readonly fewerZones: number
  /** Chunks that a drain would leave on fewer machines or nodes, or another action on a single one. */
  readonly lessSpread: number
  /** Chunks that would block a drain: they need more replicas than there are other nodes, or have the maximum of 8. */
  readonly stuck: number
  /** Why ordinary puts would start to be refused. Empty if they would not. */
  readonly putsRefused: string
  /** Chunks there that are members of stripes. A stripe that can lose n more nodes counts as n + 1 replicas. */
  readonly members: number
  /** For a drain or removal: why an erasure coding policy or a stripe would no longer fit. Otherwise empty. */
  readonly erasureRefused: string
  /** For a drain: bytes to move to other nodes. `roomBytes` is how many of them fit there. */
  readonly moveBytes: number
  readonly roomBytes: number
  /** Ids of some chunks with the fewest replicas left. */
  readonly examples: readonly string[]
}

export interface NodeDirected {
  /** False when the admin action was refused because of `impact`. `force` overrides the refusal. */
  readonly done: boolean
  readonly impact: NodeImpact
  /** The reply to a forced removal was lost, so more chunks may be lost than are counted here. */
  readonly isLossUnknown?: true
}

export interface ForceOptions extends CallLimits {
  /** Proceeds even if chunks fall below their minimum replicas, puts would be refused, or a drain cannot finish. */
  readonly force?: boolean | undefined
}

/** Admin actions on storage nodes. Each rejects with NOT_FOUND for a node that is not registered. */
export interface NodesAdmin {
  /** Reports the impact of losing the node. Changes nothing. */
  impact(node: string, options?: CallLimits): Promise<NodeImpact>
  /**
   * Announces downtime. The node gets no new chunks, and its chunks are not repaired while a majority of their replicas
   * is up. Maintenance ends automatically after `forMs` (default 30 minutes, at most 7 days).
   */
  maintenance(node: string, options?: ForceOptions & { readonly forMs?: number | undefined }): Promise<NodeDirected>
  /** Ends maintenance or draining, or readmits a removed node. */
  activate(node: string, options?: CallLimits): Promise<NodeDirected>
  /** Moves every replica off the node, which keeps serving meanwhile. */
  drain(node: string, options?: ForceOptions): Promise<NodeDirected>
  /** Permanently removes the node, or one disk that is not in use. Its record stays while it holds a last replica. */
  remove(node: string, options?: ForceOptions & { readonly disk?: number | undefined }): Promise<NodeDirected>
}

export interface BalanceStatus {
  /** Percentage by which a disk's utilization may exceed the cluster's before rebalancing; null when that is off. */
  readonly tolerance: number | null
  /** Utilization of all disks together, 0 to 1. */
  readonly share: number
  /** Chunks being moved. */
  readonly moving: number
  readonly movedBytes: number
  readonly leftBytes: number
  readonly disks: readonly {
    readonly disk: number
    readonly node: string
    readonly capacityBytes: number
    readonly usedBytes: number
    /** Bytes to move off the disk at the tolerance, or at 5 percent while rebalancing is off. */
    readonly toMoveBytes: number
  }[]
}

export interface BalanceAdmin {
  /** With `tolerance` (1 to 50 percent), previews the moves at that value instead of the configured one. */
  status(options?: CallLimits & { readonly tolerance?: number | undefined }): Promise<BalanceStatus>
  /** Rebalances disks whose utilization exceeds the cluster's by `tolerance` percent (1 to 50). Null turns it off. */
  set(tolerance: number | null, options?: CallLimits): Promise<BalanceStatus>
}

export interface FsckOptions extends CallLimits {
  /** The nodes read every replica and verify its checksums. */
  readonly deep?: boolean | undefined
  /** Called with the logical bytes checked since the last call. Throwing or rejecting cancels the check. */
  readonly onProgress?: ((bytes: number) => unknown) | undefined
  /** Called after each page with the progress and the time left. Throwing or rejecting cancels the check. */
  readonly onWork?: ((progress: WorkProgress) => unknown) | undefined
}

/** A range of an object that has no available replica, and cannot be decoded from a stripe. */
export interface LostRange {
  readonly bucket: string
  readonly key: string
  readonly version: number
  /** Set if this is an older version, not the current one. */
  readonly versionId?: string
  /** Set if this is a part of an open multipart upload. `version` is then 0. */
  readonly part?: { readonly uploadId: string; readonly number: number }
  /** First and last byte. */
  readonly range: readonly [number, number]
  /** When the last disk with a replica became unavailable; null when unknown. */
  readonly sinceMs: number | null
  /** Number of chunks in the range. */
  readonly chunkCount: number
  /** Those of them that stay lost even if every unavailable disk returns. */
  readonly ruined: number
  /** Chunk ids: always the first, and more up to a total of 10,000 over all ranges. */
  readonly chunks: readonly string[]
}

/** A replica found corrupt or missing, by this check or earlier. It is quarantined or marked missing, and repaired. */
export interface BadCopy {
  readonly chunk: string
  /** Empty when the leader is of an older version. */
  readonly node: string
  readonly disk: number
  readonly kind: 'corrupt' | 'missing'
  /** Set if the chunk is a parity member of a stripe. `objects` are then those of the stripe's data. */
  readonly parity?: true
  /** Objects that reference the chunk, if any. Filled in for the first 1,024 chunks; see `Fsck.more`. */
  readonly objects: readonly ChunkObject[]
}

/** A stripe whose record contradicts that of a chunk. The stripe may survive fewer failures than its scheme. */
export interface BadStripe {
  readonly stripe: string
  readonly chunk: string
  readonly problem: string
}

export interface ChunkObject {
  readonly bucket: string
  readonly key: string
  readonly version: number
  /** Set if this is an older version, not the current one. */
  readonly versionId?: string
  /** Set if this is a part of an open multipart upload. `version` is then 0. */
  readonly part?: { readonly uploadId: string; readonly number: number }
}

export interface Fsck {
  /** `whole`: healthy. `degraded`: under-replicated. `corrupt`: bad replicas, stripes or summaries. `lost`: unreadable data. */
  readonly verdict: 'whole' | 'degraded' | 'corrupt' | 'lost'
  readonly objects: number
  readonly chunks: number
  /** Logical bytes, without replicas and parity. */
  readonly bytes: number
  readonly stripes: number
  /** The parity chunks among `chunks`. */
  readonly parityChunks: number
  /** Under-replicated chunks that have a replica or can be decoded, and missing parity chunks. */
  readonly short: number
  /** The part of `short` that only waits for disks to start or report. Absent if there is none. */
  readonly checking?: number
  /** The part of `short` that a restore from an archive has not reached yet. Absent if there is none. */
  readonly restoring?: number
  /** Set if chunks are lost and the cluster has an archive. */
  readonly hasArchive?: true
  /** Data chunks that can be neither read nor decoded, including those lost during the check. */
  readonly lost: number
  /** Unrecoverable chunks: the `lost` chunks that no returning disk would restore. */
  readonly ruined: number
  /** Zero without `deep`. */
  readonly copiesRead: number
  /** Replicas that were not checked because their node did not respond or could not read them. */
  readonly copiesUnread: number
  /** At most 10,000, like the next two. `more` is true when a list, or a list inside one, was truncated. */
  readonly badCopies: readonly BadCopy[]
  readonly badStripes: readonly BadStripe[]
  readonly lostRanges: readonly LostRange[]
  /** How the leader's summaries differ from the chunk records. It builds them again. Absent if they agree. */
  readonly badSummaries?: readonly string[]
  readonly more: boolean
}
