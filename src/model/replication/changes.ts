/** The change feed of a bucket. It needs cluster version 3. */

import type { FieldStamps } from './stamps.ts'

/** How much of a bucket's feed is kept. A change is trimmed when it exceeds either limit. */
export interface FeedConfig {
  readonly maxAgeMs: number
  readonly maxChanges: number
}

export const feedDefault: FeedConfig = { maxAgeMs: 7 * 86_400_000, maxChanges: 1_000_000 }

export const feedLimits = {
  ageMinMs: 1_000,
  ageMaxMs: 3_650 * 86_400_000,
  changesMax: 1_000_000_000,
  pageMax: 1_000,
  waitMaxMs: 30_000,
} as const

/**
 * `put`: a new version with content. `delete-marker`: a new delete marker. `delete`: a version or marker was removed
 * permanently. `update`: a version's tags, ACL or lock changed. A null version that a newer one replaces gets no `delete`.
 * Both lists are stored by position, so names may only be appended.
 */
export const changeKinds = ['put', 'delete-marker', 'delete', 'update'] as const
export type ChangeKind = (typeof changeKinds)[number]

/** `replication`: the change was copied from the paired bucket, so it is not sent back. */
export const changeCauses = ['client', 'copy', 'multipart', 'lifecycle', 'replication'] as const
export type ChangeCause = (typeof changeCauses)[number]

/** What a client's `update` did, if it set more than the ACL. Stored by position, so names may only be appended. */
export const updateDetails = ['put-tags', 'delete-tags', 'retention', 'legal-hold'] as const
export type UpdateDetail = (typeof updateDetails)[number]
export const updateDetailsVersion = 7

export interface Change {
  readonly bucket: string
  readonly key: string
  readonly kind: ChangeKind
  readonly cause: ChangeCause
  /** For `update`, from cluster version 7. If one call did several of these, the first in `updateDetails`. */
  readonly detail?: UpdateDetail
  /** Undefined in a bucket that never had versioning. */
  readonly versionId?: string | undefined
  /** The Raft index of the change. The changes of an atomic commit share it. */
  readonly version: number
  /** The sequence of the version that changed (see sequence.ts). */
  readonly sequence: number
  /** For `put` and `delete-marker`: the sequence of the key's latest version before this one. Otherwise, or if none, 0. */
  readonly previous: number
  /** The plain size and the S3 ETag of the version. A marker has 0 and an empty ETag. */
  readonly size: number
  readonly s3Etag: string
  /** For `delete` in a two-way bucket: the changes that the removed version had. */
  readonly stamps?: FieldStamps | undefined
  /** The IP address of the client that wrote or deleted the version. It is recorded from cluster version 4. */
  readonly sourceIp?: string
  /** The cluster's time of the commit. */
  readonly timeMs: number
  /** Pass it as `after` to continue with the next change. */
  readonly cursor: string
}

export interface ChangePage {
  readonly changes: readonly Change[]
  /** Continues after this page. It also advances over changes outside the prefix. */
  readonly cursor: string
  /** Every change with an earlier `timeMs` is at or before `cursor`, including those that are not committed yet. */
  readonly completeToMs: number
  /** The changes after `cursor`, whatever their prefix, and the bytes of the puts among them. */
  readonly remaining: { readonly changes: number; readonly bytes: number }
}
