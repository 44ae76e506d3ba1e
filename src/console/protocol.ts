/**
 * What the console's server and its page tell each other, as JSON. Times are milliseconds since 1970 UTC by the server's clock.
 *
 * Names in it are whatever somebody called an object, a bucket or a zone: text to show, never markup.
 */

import type { DrillPhase, LoadSlice, ScenarioSummary, TimelinePoint } from '../drills/types.ts'
import type { ClusterStatus, ServiceStatus, StatusMeta } from '../sdk/api/admin-types.ts'
import type { BucketEntry, ChunkEntry, ListEntry, ObjectDetails } from '../sdk/api/types.ts'

/**
 * `starting`: nothing was heard yet; `live`: a leader answers; `no-quorum`: meta nodes answer and none leads; `unreachable`: no
 * meta node answers.
 */
export type Contact = 'starting' | 'live' | 'no-quorum' | 'unreachable'

/** Event `state`: everything that is known now. Sent whole each time, so that one that is missed does not matter. */
export interface LiveState {
  readonly nowMs: number
  readonly contact: Contact
  /** Since when contact is as it is. */
  readonly sinceMs: number
  /** Why there is no leader, one line; empty when there is one. */
  readonly reason: string
  /** What each meta node said for itself while there is no leader. */
  readonly survey: readonly StatusMeta[]
  /** The last status that a leader gave; null when there was none yet. */
  readonly status: ClusterStatus | null
  /** When it was given. */
  readonly statusMs: number
  /** The free space of the cluster as of `status`, in words. */
  readonly space: string
  readonly point: HistoryPoint
}

/** One moment of the charts. Null: not known then. */
export interface HistoryPoint {
  readonly atMs: number
  /** Chunks without all their copies. */
  readonly short: number | null
  /** Bytes per second that repair copies. */
  readonly repair: number | null
  readonly service: ServiceStatus | null
}

/** Event `history`, the first of a feed: points in order, for the charts. */
export type History = readonly HistoryPoint[]

export interface BucketsPage {
  /** The first thousand. */
  readonly buckets: readonly BucketEntry[]
  readonly total: number
}

/** Objects and prefixes up to the next "/". */
export interface ObjectsPage {
  readonly entries: readonly ListEntry[]
  /** There are further ones after the last of these. */
  readonly more: boolean
}

export interface ObjectPage {
  readonly object: Omit<ObjectDetails, 'chunks'>
  /**
   * Some of them, in order, the first being number `from`. `repaired`: the chunk lists a lost or corrupt replica, and has all its
   * copies again without it.
   */
  readonly chunks: readonly (ChunkEntry & { readonly repaired: boolean })[]
  readonly from: number
  readonly total: number
}

/** The drill that runs, or the last one, and those that can be started. */
export interface DrillView {
  readonly scenarios: readonly ScenarioSummary[]
  readonly drill: {
    /** Rises with every drill. */
    readonly number: number
    readonly scenario: string
    readonly startedMs: number
    readonly phase: DrillPhase
    readonly steps: readonly { readonly atMs: number; readonly text: string }[]
    /** Moment of the failure, once it has happened. */
    readonly t0Ms: number | null
    readonly points: readonly TimelinePoint[]
    /** Number of the first of `slices`, which are those that the asker lacks. */
    readonly slicesFrom: number
    readonly slices: readonly LoadSlice[]
    /** `done`: there is a report, whether it passed or not. `failed`: it could not be carried out, or was stopped. */
    readonly state: 'running' | 'done' | 'failed'
    readonly error: string | null
  } | null
}

/** Body of an answer with a status of 400 or more. */
export interface Refusal {
  readonly error: { readonly code: string; readonly message: string }
}
