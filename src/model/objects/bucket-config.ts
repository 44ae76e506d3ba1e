/** The settings of a bucket. All of them need cluster version 3. */

import type { FeedConfig } from '../replication/changes.ts'
import type { NotificationRule } from '../replication/webhooks.ts'
import type { AclGrant, RetentionMode, Tags } from './attributes.ts'

/** The cluster version that adds the setting `bucketKey`. */
export const bucketKeyVersion = 4
/** The cluster version that adds the setting `minioCompatible`. */
export const minioCompatibleVersion = 5
/** From this cluster version, new buckets abort idle uploads, and take encryption and `minioCompatible` from the defaults. */
export const bucketDefaultsVersion = 6
/** A multipart upload that has got no part for this long counts as abandoned. */
export const idleUploadDays = 7

export interface ObjectLockConfig {
  /** Applies to new versions without a retention of their own. It has `days` or `years`. */
  readonly defaultRetention?: { readonly mode: RetentionMode; readonly days?: number; readonly years?: number }
}

/** A rule applies to the objects that meet all of these. */
export interface LifecycleFilter {
  readonly prefix?: string
  readonly tags?: Tags
  readonly sizeAbove?: number
  readonly sizeBelow?: number
}

export interface LifecycleRule {
  readonly id: string
  readonly enabled: boolean
  readonly filter: LifecycleFilter
  /** S3 has an older syntax with the prefix outside a filter. A rule is returned in the syntax that it came in. */
  readonly legacyPrefix?: boolean
  /** The current version expires after this many days, or at `expireAtMs`. */
  readonly expireDays?: number
  readonly expireAtMs?: number
  /** Removes delete markers that have no older version. */
  readonly expireDeleteMarkers?: boolean
  /** A version expires this many days after it was replaced, except for the newest `noncurrentKept`. */
  readonly noncurrentDays?: number
  readonly noncurrentKept?: number
  readonly abortUploadDays?: number
}

/** False for a rule that removes only delete markers and unfinished uploads. */
export function expiresData({
  enabled,
  expireDays,
  expireAtMs,
  noncurrentDays,
  noncurrentKept,
}: LifecycleRule): boolean {
  return enabled && (expireDays ?? expireAtMs ?? noncurrentDays ?? noncurrentKept) !== undefined
}

export interface CorsRule {
  readonly id?: string
  readonly origins: readonly string[]
  readonly methods: readonly string[]
  readonly headers: readonly string[]
  readonly exposeHeaders: readonly string[]
  readonly maxAgeSeconds?: number
}

export interface PublicAccessBlock {
  readonly blockPublicAcls: boolean
  readonly ignorePublicAcls: boolean
  readonly blockPublicPolicy: boolean
  readonly restrictPublicBuckets: boolean
}

export const objectOwnerships = ['BucketOwnerEnforced', 'BucketOwnerPreferred', 'ObjectWriter'] as const
export type ObjectOwnership = (typeof objectOwnerships)[number]

/** An absent setting is not configured. */
export interface BucketConfig {
  /** Once set, it cannot be removed. */
  readonly versioning?: 'Enabled' | 'Suspended'
  /** Needs versioning to be enabled. Once set, it cannot be removed, and versioning cannot be suspended. */
  readonly objectLock?: ObjectLockConfig
  /** New objects are encrypted under the cluster's master key, unless their writer brings a key. */
  readonly encryption?: 'cluster'
  /**
   * S3 shows that encryption as `aws:kms`, with this declared key or `default`. Setting it turns `encryption` on, and a
   * change of `encryption` alone removes it. Needs `kmsVersion`.
   */
  readonly kms?: { readonly keyId?: string | undefined }
  /** S3's `BucketKeyEnabled`. It is only stored and returned. Needs `bucketKeyVersion`. */
  readonly bucketKey?: true
  readonly lifecycle?: readonly LifecycleRule[]
  /** A bucket policy, as JSON text. */
  readonly policy?: string
  /** Absent: the owner has full control. */
  readonly acl?: readonly AclGrant[]
  readonly ownership?: ObjectOwnership
  readonly publicAccessBlock?: PublicAccessBlock
  readonly cors?: readonly CorsRule[]
  readonly tags?: Tags
  /** The location constraint that the bucket was created with. */
  readonly region?: string
  /** Keeps the bucket's changes for `store.watch` and `store.changes`. */
  readonly feed?: FeedConfig
  /** Sends events to webhooks that an administrator has added. It switches `feed` on. */
  readonly notifications?: readonly NotificationRule[]
  /**
   * S3 requests behave as on MinIO: the key `/a` names `a`, the ACL of an upload is ignored, and anonymous reads take
   * `response-*` parameters. The bucket cannot hold keys that start with a slash. Needs `minioCompatibleVersion`.
   */
  readonly minioCompatible?: true
}

/** Settings to replace. `null` removes one. */
export type BucketChange = { readonly [Name in keyof BucketConfig]?: BucketConfig[Name] | null }

/** Settings that are stored as JSON. Both lists are stored by position, so names may only be appended. */
export const documentNames = ['lifecycle', 'cors', 'tags', 'region', 'notifications', 'bucketKey'] as const
export type DocumentName = (typeof documentNames)[number]

export const settingNames = [
  'versioning',
  'objectLock',
  'encryption',
  'policy',
  'acl',
  'ownership',
  'publicAccessBlock',
  'lifecycle',
  'cors',
  'tags',
  'region',
  'feed',
  'notifications',
  'bucketKey',
  'minioCompatible',
  'kms',
] as const
export type SettingName = (typeof settingNames)[number]
