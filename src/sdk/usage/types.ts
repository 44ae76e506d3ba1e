/** The public types of usage and request limits (docs/operating/usage.md). */

import type { RefusalGroup } from '../../model/usage/refusals.ts'
import type { Traffic, UsageReport } from '../../model/usage/traffic.ts'
import type { CallLimits } from '../api/call-limits.ts'

export interface RequestLimit {
  readonly user: string
  /** At each gateway, over all keys of the user. */
  readonly requestsPerSecond: number
}

/** The traffic is that since the bucket or the user was created. It can be a few seconds behind. */
export interface UsageEntry extends Traffic {
  /** Null for what belongs to no existing bucket, or to no existing user. */
  readonly name: string | null
  /** The stored versions in the bucket, or those that the user wrote. */
  readonly objects: number
  /** Their size, without replicas. */
  readonly bytes: number
}

export interface UserUsageEntry extends UsageEntry {
  /** The user's request limit. */
  readonly requestsPerSecond: number | null
}

/** S3 requests with one key, bucket and cause that were refused. */
export interface RefusedRequests extends RefusalGroup {
  /** The time since the latest one. */
  readonly ageMs: number
}

export interface UsageOptions extends CallLimits {
  /** Only this one. The call then fails with PERMISSION_DENIED or NOT_FOUND instead of leaving it out. */
  readonly name?: string | undefined
}

/** An old version, a delete marker or an open multipart upload. */
export interface StoredEntry {
  readonly kind: 'version' | 'marker' | 'upload'
  readonly key: string
  readonly size: number
  /** With the overhead of encryption, as totals and quotas count it. */
  readonly storedSize: number
}

/** `timeoutMs` applies to each page. */
export interface StoredOptions extends CallLimits {
  readonly prefix?: string | undefined
}

export interface UsageCalls {
  /** The versions that are not current, and all delete markers, in the byte order of their keys. */
  oldVersions(bucket: string, options?: StoredOptions): AsyncGenerator<StoredEntry, void, void>
  /** The open uploads with the size of their parts, in the byte order of their keys. */
  openUploads(bucket: string, options?: StoredOptions): AsyncGenerator<StoredEntry, void, void>
  /** The buckets that the caller may list, sorted by name. Needs cluster version 4. */
  buckets(options?: UsageOptions): Promise<UsageEntry[]>
  /** All users, sorted by name, or without `holdfast:ReadAccess` only the caller. Needs cluster version 4. */
  users(options?: UsageOptions): Promise<UserUsageEntry[]>
  /** Of the last day, since the last election. Those of proved keys come first. Needs `holdfast:ReadAccess`. */
  refusals(options?: CallLimits): Promise<RefusedRequests[]>
  /** For gateways: adds the requests that they have served. Repeating a report has no further effect. */
  report(report: UsageReport, options?: CallLimits): Promise<void>
  /** Limits a user to 1 to 1,000,000 requests a second at each gateway. Null removes the limit. Needs cluster version 4. */
  setLimit(user: string, requestsPerSecond: number | null, options?: CallLimits): Promise<void>
  /** The users that have a limit, sorted by name. */
  limits(options?: CallLimits): Promise<RequestLimit[]>
}
