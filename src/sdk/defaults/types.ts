/** The public types of the cluster's defaults (docs/operating/defaults.md). */

import type { ReplicaMode } from '../../model/disks/replica-limit.ts'
import type { ObjectOwnership } from '../../model/objects/bucket-config.ts'
import type { CallLimits } from '../api/call-limits.ts'

export interface ClusterDefaults {
  readonly replicas: ReplicaMode
  /** The replicas that a default put gets now: 1 to 3. */
  readonly currentReplicas: number
  /** The ownership control of new buckets that name none. */
  readonly objectOwnership: ObjectOwnership | null
  /** New buckets get default encryption. */
  readonly encryption: boolean
  /** New buckets get the setting `minioCompatible`. */
  readonly minioCompatible: boolean
  /** Servers take BUCKET.NAME under their names. */
  readonly virtualHost: boolean
  /** The period of undo for buckets without their own. 0: off. `admin.undo.set` changes it. */
  readonly undoMs: number
  /** `K+M`: new buckets get this erasure coding policy, without a delay. */
  readonly erasure: string | null
  /** The declared names for `aws:kms`, sorted. `default` needs no declaration. */
  readonly kmsKeys: readonly string[]
  /** Up to 16 names that versions from other stores had. Those versions are stored as SSE-S3. */
  readonly undeclaredKmsKeys: readonly string[]
}

export interface ChangedDefaults extends ClusterDefaults {
  /** Present if the change names a scheme. One line each. */
  readonly warnings?: readonly string[]
}

/** A default that is left out stays as it is. */
export interface DefaultsChange {
  /** `grow`: data gets one replica for each disk that the cluster has had, up to three. `fixed`: always three. */
  readonly replicas?: ReplicaMode | undefined
  /** Null: new buckets get no ownership control. Existing buckets never change. */
  readonly objectOwnership?: ObjectOwnership | null | undefined
  /** These three need cluster version 6. */
  readonly encryption?: boolean | undefined
  readonly minioCompatible?: boolean | undefined
  readonly virtualHost?: boolean | undefined
  /** `K+M`, which the cluster must be able to hold. Needs cluster version 7. Null: new buckets get no policy. */
  readonly erasure?: string | null | undefined
  /** Declares these names for `aws:kms`, or those in these aliases and ARNs. No name is removed. Needs cluster version 7. */
  readonly kmsKeys?: readonly string[] | undefined
  /** Lowers the replicas of new data to the number of disks that were not removed. Stored data keeps its target. */
  readonly lowerReplicas?: boolean | undefined
}

export interface DefaultsAdmin {
  get(options?: CallLimits): Promise<ClusterDefaults>
  /** Needs cluster version 4. Repeating a change has no further effect. */
  set(change: DefaultsChange, options?: CallLimits): Promise<ChangedDefaults>
}
