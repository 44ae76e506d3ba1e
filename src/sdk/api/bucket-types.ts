/** The public types for the owners and settings of buckets. They need cluster version 3. */

import type { Owner } from '../../model/objects/attributes.ts'
import type { BucketConfig, ObjectOwnership, SettingName } from '../../model/objects/bucket-config.ts'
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
}

export interface CreateBucketOptions extends CallLimits {
  /** Default: the caller. Only a gateway, or any caller in mode `off`, may name another. */
  readonly owner?: Owner | undefined
  readonly config?: BucketConfig | undefined
}
