/** The public types of `store.rewind` (docs/operating/rewind.md). Its calls need cluster version 5. */

import type { ErrorCode } from '../../model/errors.ts'
import type { CallLimits } from '../api/call-limits.ts'
import type { ObjectEntry } from '../api/put-types.ts'

export interface RewindOptions extends CallLimits {
  /** ISO 8601 with a zone, an age such as `2h` by cluster time, or milliseconds since 1970. */
  readonly at: string | number
  readonly prefix?: string | undefined
  /** The point is only listed, so suspended versioning is allowed. */
  readonly readOnly?: boolean | undefined
}

/** Some keys at a time in the past. */
export interface RewindPoint {
  readonly bucket: string
  readonly prefix: string
  /** Selects only the key that equals `prefix`. */
  readonly exact?: boolean | undefined
  readonly atMs: number
  /** A key with a higher native version has changed since `begin`, and is skipped. */
  readonly skipAfter: number
}

export interface RewindStart extends RewindPoint {
  /** Cluster time. A rewind to it, with `deleteNewer`, undoes the steps that follow. */
  readonly startedMs: number
  /** Where the history may be incomplete, and what the bucket's settings do to restored objects. */
  readonly warnings: readonly string[]
}

export interface RewindStepOptions extends CallLimits {
  readonly dryRun?: boolean | undefined
  /** Adds a delete marker to each object that did not exist at the time. */
  readonly deleteNewer?: boolean | undefined
  /** The `next` of the previous step. */
  readonly after?: string | undefined
  /** The most keys of the step, 1 to 1,000. Default 1,000. */
  readonly limit?: number | undefined
}

/** `newer`: it did not exist at the time. `changed`: since `begin`. `unknown`: its versions do not tell its state. */
export type RewindAction = 'restore' | 'delete' | 'newer' | 'changed' | 'unknown' | 'failed'

/** Only `restore` and `delete` change the key. */
export interface RewindOutcome {
  readonly key: string
  readonly action: RewindAction
  /** The version that is restored, and its size. */
  readonly versionId?: string | undefined
  readonly size?: number | undefined
  readonly note?: string | undefined
  /** Set for `failed`. */
  readonly code?: ErrorCode | undefined
}

export interface RewindStep {
  /** In byte order of the keys. */
  readonly outcomes: readonly RewindOutcome[]
  /** Keys that are as they were. They have no outcome. */
  readonly same: number
  /** Undefined after the last step. */
  readonly next?: string | undefined
}

export type PastEntry =
  | ({ readonly kind: 'object'; readonly versionId: string } & ObjectEntry)
  | { readonly kind: 'prefix'; readonly key: string }
  | { readonly kind: 'unknown'; readonly key: string; readonly note: string }

export interface Rewind {
  /** Fixes the time, and changes nothing. CONDITION_FAILED if the bucket's versioning is not enabled. */
  begin(bucket: string, options: RewindOptions): Promise<RewindStart>
  /** Returns the next keys to the point. It only adds versions and delete markers, and can be repeated after a failure. */
  step(point: RewindPoint, options?: RewindStepOptions): Promise<RewindStep>
  /** The objects of that time, in byte order of their keys. The timeout applies to each page. */
  list(
    point: RewindPoint,
    options?: CallLimits & { readonly delimiter?: string | undefined },
  ): AsyncGenerator<PastEntry, void, void>
}
