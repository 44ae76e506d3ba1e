/** The public types of `store.rewind` (docs/operating/rewind.md). Its calls need cluster version 5, and 6 for undo. */

import type { ErrorCode } from '../../model/errors.ts'
import type { UndoLoss } from '../../model/objects/undo.ts'
import type { CallLimits } from '../api/call-limits.ts'
import type { ObjectEntry } from '../api/put-types.ts'

export type { UndoLoss }

export interface RewindOptions extends CallLimits {
  /** A date and time, a time of day, an age such as `2h` by cluster time, or milliseconds since 1970. */
  readonly at: string | number
  /** The zone of a time of day such as `14:00`, as in `Europe/Berlin`. Default: UTC, whatever the zone of this machine. */
  readonly timeZone?: string | undefined
  readonly prefix?: string | undefined
  /** The point is only listed, so suspended versioning is allowed. */
  readonly readOnly?: boolean | undefined
  /** For a removed bucket: the name under which it comes back. Default: its own. */
  readonly into?: string | undefined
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
  /** The bucket's number, if the versions that undo keeps are used. */
  readonly keptOf?: number | undefined
  /** With `keptOf`: how far undo reached at `begin`. The state of an earlier time may be incomplete. */
  readonly horizonMs?: number | undefined
  /** Set if the bucket was created after `atMs`. */
  readonly createdMs?: number | undefined
  /** Set if the bucket was removed: the new bucket for its objects. The first step that restores one creates it. */
  readonly into?: string | undefined
}

export interface RewindStart extends RewindPoint {
  /** Cluster time. A rewind to it, with `deleteNewer`, undoes the steps that follow. */
  readonly startedMs: number
  /** A sentence that says how `at` was read. */
  readonly reading?: string | undefined
  /** Set if `at` may well mean another time, such as a time of day that has not come yet today. `reading` includes it. */
  readonly doubt?: string | undefined
  /** Where the history may be incomplete, and what the bucket's settings do to restored objects. */
  readonly warnings: readonly string[]
  /** Set if undo has given up objects of that time below the prefix, or may have. */
  readonly loss?: UndoLoss | undefined
}

export interface RewindStepOptions extends CallLimits {
  readonly dryRun?: boolean | undefined
  /** Deletes each object that did not exist at the time. */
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
  /** Keys that were written and deleted after the time. They have no outcome, and a later time or undo brings them back. */
  readonly leftOut?: readonly string[] | undefined
  /** Undefined after the last step. */
  readonly next?: string | undefined
  /** Set if undo has given up that time since `begin`, so that keys may be missing. */
  readonly warning?: string | undefined
  /**
   * Set if undo has given up objects of that time, or may have. A deleted one has no outcome. It is about all keys of the
   * point, so the last step has the total. That includes objects which were restored before undo gave them up.
   */
  readonly loss?: UndoLoss | undefined
  /** False with a `loss`, or a key that is `changed`, `unknown` or `failed`. A rewind is complete if all its steps are. */
  readonly isComplete: boolean
}

export interface RewindListOptions extends CallLimits {
  readonly delimiter?: string | undefined
  /** Called at most once, with the `warning` that a step would have. */
  readonly onWarning?: ((warning: string) => void) | undefined
  /** Called after the last entry, with the `loss` that the last step would have. */
  readonly onLoss?: ((loss: UndoLoss) => void) | undefined
}

export type PastEntry =
  | ({ readonly kind: 'object'; readonly versionId: string } & ObjectEntry)
  | { readonly kind: 'prefix'; readonly key: string }
  | { readonly kind: 'unknown'; readonly key: string; readonly note: string }

export interface Rewind {
  /**
   * Fixes the time, and changes nothing. CONDITION_FAILED if the caller can use neither versioning nor undo.
   * ALREADY_EXISTS if the bucket of that time was removed, and another has the name for it.
   */
  begin(bucket: string, options: RewindOptions): Promise<RewindStart>
  /** Returns the next keys to the point. Versioning or undo keeps what it replaces. It can be repeated after a failure. */
  step(point: RewindPoint, options?: RewindStepOptions): Promise<RewindStep>
  /** The objects of that time, in byte order of their keys. The timeout applies to each page. */
  list(point: RewindPoint, options?: RewindListOptions): AsyncGenerator<PastEntry, void, void>
}
