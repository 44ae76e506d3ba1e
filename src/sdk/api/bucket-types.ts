/** The public types for the owners and settings of buckets. They need cluster version 3. */

import type { Owner } from '../../model/objects/attributes.ts'
import type { BucketChange, BucketConfig, ObjectOwnership, SettingName } from '../../model/objects/bucket-config.ts'
import type { CallLimits } from './call-limits.ts'

export type * from '../../model/objects/bucket-config.ts'
export type { EventType, NotificationRule } from '../../model/replication/webhooks.ts'

export interface BucketDetails {
  readonly name: string
  readonly createdMs: number
  /** Undefined if the bucket was created without a user's key. */
  readonly owner?: Owner | undefined
  readonly config: BucketConfig
  /** The settings that the caller may not read. They are missing from `config`, whether they are set or not. */
  readonly hidden?: readonly SettingName[] | undefined
  /** The ownership control that the cluster gives to new buckets, if any. */
  readonly defaultOwnership?: ObjectOwnership | undefined
  /** Without CORS rules it allows every origin, because it became `minioCompatible` at cluster version 6 or later. */
  readonly allowsAllOrigins?: true | undefined
  /** It aborts a multipart upload after 7 days without a part, unless a lifecycle rule covers the upload. */
  readonly abortsIdleUploads?: true | undefined
}

export interface CreateBucketOptions extends CallLimits {
  /** Default: the caller. Only a gateway, or any caller in mode `off`, may name another. */
  readonly owner?: Owner | undefined
  /** `null` leaves out a setting that the cluster gives to new buckets. */
  readonly config?: BucketChange | undefined
  /** Returns the bucket unchanged if it exists and `list` shows it to the caller, in place of ALREADY_EXISTS. */
  readonly ignoreExisting?: boolean | undefined
}

export interface ConfigureBucketOptions extends CallLimits {
  /** Turning on `minioCompatible` allows no further origin. */
  readonly keepOrigins?: boolean | undefined
}

export interface ExpiryGroup {
  /** In a bucket with versioning, a `current` version gets a delete marker. The others are removed. */
  readonly kind: 'current' | 'noncurrent' | 'marker' | 'upload'
  readonly count: number
  /** Uploads count as 0. */
  readonly bytes: number
  /** The first few. */
  readonly keys: readonly string[]
}

export interface ExpiryPreview {
  /** The cluster time that was used. */
  readonly atMs: number
  /** Only the kinds of which something is due. */
  readonly groups: readonly ExpiryGroup[]
  /** Noncurrent versions that are due, and stay under object lock. They are not in `groups`. */
  readonly locked: number
  /** Those in `groups` that are deleted only after replication has caught up. */
  readonly waiting: number
  /** The scan stopped at its limit, so the counts are lower bounds. */
  readonly isPartial: boolean
  /** Nothing expires until deletes resume. */
  readonly deletesHeld: boolean
}
