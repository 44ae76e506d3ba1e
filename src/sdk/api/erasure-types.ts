/** Public types for erasure coding. Sizes are logical bytes, except those of disk space: `savedBytes`, `neededBytes`. */

import type { ErasureTolerance } from '../../model/erasure/tolerance.ts'
import type { ReplicaState } from '../../model/states.ts'
import type { CallLimits } from './call-limits.ts'

export type { ErasureTolerance, SurvivedFailures } from '../../model/erasure/tolerance.ts'

export interface ErasureOptions extends CallLimits {
  /**
   * The age at which an object is converted. With 0, puts are coded at once. Default: a stored policy keeps its delay, and a
   * new one gets 0. For `.volumes` and below cluster version 7, a new one gets one hour.
   */
  readonly afterMs?: number | undefined
}

/** A policy that was set, and the failures that its scheme survives on this cluster. */
export interface ErasureSetResult extends ErasureTolerance {
  readonly bucket: string
  /** `K+M`. */
  readonly scheme: string
  readonly afterMs: number
  /** As in `BucketErasure`. */
  readonly codesPuts: boolean
  /** One line each, for example about nodes that are down. */
  readonly warnings: readonly string[]
}

export interface ErasureOffResult {
  readonly bucket: string
  /** The data that returns to replicas in the background. */
  readonly returningBytes: number
  /** The additional disk space that this takes. Excludes stripes whose return had already begun. */
  readonly neededBytes: number
}

/** Data that stays replicated for one reason. */
export interface ErasureSkipped {
  /** `too-small`, `chunk-too-large`, `more-replicas`, `no-saving` or `shared`. Later versions may add others. */
  readonly reason: string
  /** The reason in words. */
  readonly explanation: string
  /** Objects with at least one such chunk. */
  readonly objects: number
  readonly bytes: number
}

/** The progress of conversion in one bucket or in several. */
export interface ErasureProgress {
  /** Stripes, including those that return to replicas. */
  readonly stripes: number
  /** Data in stripes that stay. */
  readonly codedBytes: number
  /** Data that will be converted. */
  readonly pendingBytes: number
  /** The part of `pendingBytes` that is younger than the policy's age. */
  readonly youngBytes: number
  /** The disk space that stripes save over replicas. */
  readonly savedBytes: number
  /** Data in stripes that return to replicas. */
  readonly returningBytes: number
  readonly skipped: readonly ErasureSkipped[]
  /** False while the leader is still counting. `pendingBytes` and `skipped` are then lower bounds. */
  readonly isComplete: boolean
}

export interface BucketErasure extends ErasureProgress {
  readonly bucket: string
  /** `K+M`. Null without a policy. */
  readonly scheme: string | null
  /** The age at which an object is converted. Null without a policy. */
  readonly afterMs: number | null
  /** True if a put from 1 MB is stored as stripes at once now: the policy has no delay, and the disks can take a stripe. */
  readonly codesPuts: boolean
  /** When the count of pending and skipped data began, in milliseconds since 1970 UTC. Null without a policy. */
  readonly surveyedMs: number | null
  /** Why conversion or the return to replicas makes no progress. Empty if nothing holds it back. */
  readonly blocked: string
  /** The objects and old versions that wait for conversion. Absent if none does, and below cluster version 5. */
  readonly queued?: { readonly objects: number; readonly bytes: number }
  /** Present while the leader looks for the objects that are older than the policy. */
  readonly walk?: { readonly objects: number; readonly totalObjects: number }
}

/** The sums over `buckets`. */
export interface ErasureStatus extends ErasureProgress {
  /** Sorted by name. */
  readonly buckets: readonly BucketErasure[]
}

/** A chunk in a stripe. It normally has one replica. */
export interface StripeMemberEntry {
  /** Chunk id. */
  readonly id: string
  readonly role: 'data' | 'parity'
  readonly size: number
  readonly replicas: readonly {
    readonly node: string
    readonly zone: string
    readonly disk: number
    readonly state: ReplicaState
  }[]
  /** Only from `chunks.why`: the member's state and what repair does about it, in one line. */
  readonly summary?: string
}

/** A stripe of K data chunks and M parity chunks. Any K of them decode the others. */
export interface StripeDetails {
  readonly id: string
  /** `K+M`. The K of a stripe may be below that of the bucket's policy. */
  readonly scheme: string
  /** The data members, and then the parity members. */
  readonly members: readonly StripeMemberEntry[]
  /** Members without a valid, available replica. */
  readonly missing: number
  readonly isDecodable: boolean
  /** The number of further nodes that can fail without data loss. */
  readonly canLose: number
  /** The same for disks. Set only if members may share a node. */
  readonly canLoseDisks?: number
  /** True if any one zone can fail instead. */
  readonly canLoseZone: boolean
  /** True while the data members return to replicas. */
  readonly isUnsealing: boolean
}

/** The saving of the whole cluster, in `admin.status()`. */
export interface ErasureTotals extends Pick<ErasureProgress, 'codedBytes' | 'savedBytes' | 'returningBytes'> {
  /** Buckets with a policy. */
  readonly buckets: number
}

/** Erasure coding of cold data. Needs cluster version 3. The bucket `.volumes` stands for all block volumes. */
export interface Erasure {
  /**
   * Sets or replaces a bucket's policy. `scheme` is `K+M`, for example `4+2`. Conversion runs in the background.
   * NOT_FOUND for an unknown bucket. CONDITION_FAILED if the nodes and zones cannot hold the scheme.
   */
  set(bucket: string, scheme: string, options?: ErasureOptions): Promise<ErasureSetResult>
  /** Removes a bucket's policy, if it has one. Its data returns to replicas in the background. */
  off(bucket: string, options?: CallLimits): Promise<ErasureOffResult>
  /** Reports on one bucket, or on all that have a policy or a stripe. */
  status(bucket?: string, options?: CallLimits): Promise<ErasureStatus>
}
