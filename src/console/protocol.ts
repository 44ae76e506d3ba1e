/**
 * The JSON protocol between the console server and its page. Times are milliseconds since 1970 UTC on the server's
 * clock. Names of objects, buckets and zones are user input: render them as text, never as markup.
 */

import type { DrillPhase, LoadSlice, ScenarioSummary, TimelinePoint } from '../drills/types.ts'
import type { ArchivePoint } from '../model/archive/state.ts'
import type { GroupEntry } from '../sdk/access/identity-types.ts'
import type { NewKey, PolicyEntry, UserEntry } from '../sdk/api/access-types.ts'
import type { ClusterStatus, ServiceStatus, StatusMeta } from '../sdk/api/admin-types.ts'
import type { VersionEntry } from '../sdk/api/object-types.ts'
import type { BucketEntry, ChunkEntry, ListEntry, ObjectDetails } from '../sdk/api/types.ts'
import type { VolumeEntry } from '../sdk/api/volume-types.ts'
import type { DrillStatus } from '../sdk/drills/types.ts'
import type { CreatedToken } from '../sdk/enrollment/types.ts'

/** Where a provider sends the browser back. It only serves the page, which then posts the query from its own origin. */
export const callbackPath = '/oidc/callback'

/** What the page may offer to its visitor. */
export interface SessionView {
  readonly hasLogin: boolean
  readonly hasSingleSignOn?: true
  /** Only after single sign-on: what the provider calls the person. It may be empty. */
  readonly displayName?: string
  /** True if the console offers neither changes nor downloads. */
  readonly readOnly: boolean
  /** Set if the console knows an S3 gateway, and a key to sign links with. */
  readonly canShare?: true
  /** Null before the login. Without a login, the name is empty and `actions` has every `holdfast:` action. */
  readonly user: { readonly name: string; readonly actions: readonly string[] } | null
}

/**
 * `starting`: no response yet. `live`: a leader answers. `no-quorum`: meta nodes answer but have no leader.
 * `unreachable`: no meta node answers, or their leader does not.
 */
export type Contact = 'starting' | 'live' | 'no-quorum' | 'unreachable'

/** The `state` event. It always carries the full state, so a missed event does not matter. */
export interface LiveState {
  readonly nowMs: number
  readonly contact: Contact
  /** When `contact` last changed. */
  readonly sinceMs: number
  /** One line on why there is no leader. Empty if there is one. */
  readonly reason: string
  /** Without a leader: the choice that `status` names if the other of two servers has newer changes. */
  readonly choice?: string | undefined
  /** The result of probing each meta node while there is no leader. */
  readonly survey: readonly StatusMeta[]
  /** The last status from a leader, or null if there was none yet. */
  readonly status: ClusterStatus | null
  /** When `status` was received. */
  readonly statusMs: number
  /** The free space of the cluster as of `status`, in words. */
  readonly space: string
  /** Of the filesystems of the working disks, as of `status`. Null until a disk has reported. */
  readonly capacity: { readonly totalBytes: number; readonly freeBytes: number } | null
  readonly point: HistoryPoint
}

/** One sample for the charts. Null means unknown. */
export interface HistoryPoint {
  readonly atMs: number
  /** Under-replicated chunks, including lost ones. */
  readonly short: number | null
  /** Bytes per second that repair copies. */
  readonly repair: number | null
  readonly service: ServiceStatus | null
}

/** The `history` event, which opens a feed: the chart samples, oldest first. */
export type History = readonly HistoryPoint[]

export interface GrowthPoint {
  readonly atMs: number
  /** The size of all objects, before replication. */
  readonly bytes: number
}

/** What the cluster has recorded, whether or not a page was open. Both lists are oldest first. */
export interface HistoryPage {
  /** The last hour, or the time since the leader was elected. */
  readonly points: History
  /** Up to 30 days. */
  readonly growth: readonly GrowthPoint[]
}

/** An operation that may outlast its request. Only the session that started it sees it. */
export interface TaskView {
  readonly id: number
  /** The view that shows it. */
  readonly view: 'alerts' | 'archive' | 'machines' | 'migrations' | 'replication' | 'volumes'
  readonly title: string
  /** The bucket that it fills. */
  readonly bucket?: string
  /** `warned`: it ran to its end and found a problem, which `output` describes. */
  readonly state: 'running' | 'done' | 'warned' | 'failed'
  /** What the command line would print. Long output lacks its middle. */
  readonly output: string
  /** One line, while it runs. */
  readonly progress: string
  readonly error: string
}

export interface JoinToken extends CreatedToken {
  /** The cluster listens only on loopback, so the command does not work yet. */
  readonly isClosed?: true
  /** For a shell on the new machine. It does not hold the token. */
  readonly command: string
}

export interface MigrationView {
  readonly bucket: string
  readonly source: string
  readonly state: 'copying' | 'proving' | 'idle' | 'waiting' | 'broken' | 'finishing'
  readonly error: string
  /** The running pass in words, and how much of it is done, from 0 to 1. Null if that is unknown. */
  readonly progress: string
  readonly share: number | null
  readonly copied: { readonly versions: number; readonly bytes: number }
  readonly lastPass: { readonly endedMs: number; readonly text: string } | null
  readonly parked: number
}

export interface ParkedPage {
  /** The first hundred. */
  readonly parked: readonly { readonly key: string; readonly versionId: string; readonly reason: string }[]
  readonly more: boolean
}

export interface PointsPage {
  /** Newest first. */
  readonly points: readonly Pick<ArchivePoint, 'id' | 'timeMs' | 'state' | 'objects' | 'bytes'>[]
  readonly total: number
  /** The points that are damaged, or need another master key. They are not listed. */
  readonly unreadable: number
  readonly warnings: readonly string[]
}

/** A job of `archive get`. */
export interface ArchiveRestore {
  readonly into: string
  readonly source: string
  readonly hasEnded: boolean
  readonly readBytes: number
  /** Null until the job has counted them. */
  readonly bytes: number | null
  readonly error: string
}

export interface VolumesPage {
  /** The first thousand. */
  readonly volumes: readonly VolumeEntry[]
  readonly total: number
  /** Of one volume, or the removed ones of all. The newest thousand, newest first. */
  readonly expiring: readonly VolumeEntry[]
  readonly nowMs: number
}

export interface BucketsPage {
  /** The first thousand. */
  readonly buckets: readonly BucketEntry[]
  readonly total: number
}

/** Objects and prefixes up to the next "/", or the results of a search. */
export interface ObjectsPage {
  readonly entries: readonly ListEntry[]
  /** True if more entries follow. */
  readonly more: boolean
}

export interface ObjectPage {
  readonly object: Omit<ObjectDetails, 'chunks'>
  /**
   * One page of chunks, starting at index `from`. `repaired` means that the chunk lists a lost or corrupt replica but
   * is fully replicated without it.
   */
  readonly chunks: readonly (ChunkEntry & { readonly repaired: boolean })[]
  readonly from: number
  readonly total: number
}

/** Versions and delete markers of one key, newest first. */
export interface VersionsPage {
  readonly versions: readonly VersionEntry[]
  readonly more: boolean
}

export interface SharedLink {
  readonly url: string
  readonly expiresMs: number
}

export interface NodePreview {
  /** The impact of losing the node, in one sentence. */
  readonly impact: string
  /** False once a drain has finished. */
  readonly isNeeded: boolean
}

export interface NodeOutcome {
  /** False if the cluster refused the action for `reason`. `force` overrides the refusal. */
  readonly done: boolean
  readonly reason: string
}

/** What a stored policy names and Holdfast lacks. */
export interface Warned {
  readonly warnings?: readonly string[]
}

/** What an S3 client needs beside its key. */
export interface ClientSettings {
  readonly endpoint: string
  readonly region: string
  /** PEM text. Absent if the endpoint needs no CA of the cluster. */
  readonly ca?: string | undefined
}

/** The only answer that has the secret. It has either `client` or `clientError`. */
export interface CreatedKey extends NewKey, Warned {
  readonly client?: ClientSettings & {
    /** The server does not know its own name, so its certificate may lack the endpoint's host. */
    readonly isBrowserHost: boolean
    /** The folder of `user add --save`, as a ZIP file in base64. */
    readonly folder: { readonly name: string; readonly zip: string }
  }
  readonly clientError?: string
}

export interface AccessPage {
  readonly users: readonly UserEntry[]
  readonly policies: readonly PolicyEntry[]
}

export type GroupPage = GroupEntry & { readonly members: readonly string[] }

/** The live drills of the cluster, wherever they were started. */
export interface LiveDrillView extends DrillStatus {
  readonly scenarios: readonly ScenarioSummary[]
}

/** The available scenarios, and the running or most recent drill. */
export interface DrillView {
  readonly scenarios: readonly ScenarioSummary[]
  readonly drill: {
    /** Increases with every drill. */
    readonly number: number
    readonly scenario: string
    /** False: on a temporary cluster. */
    readonly isLive: boolean
    readonly startedMs: number
    readonly phase: DrillPhase
    readonly steps: readonly { readonly atMs: number; readonly text: string }[]
    /** Moment of the failure, once it has happened. */
    readonly t0Ms: number | null
    readonly points: readonly TimelinePoint[]
    /** The index of the first of `slices`, which holds only those that the client lacks. */
    readonly slicesFrom: number
    readonly slices: readonly LoadSlice[]
    /** `done`: there is a report, passed or not. `failed`: the drill could not run, or was stopped. */
    readonly state: 'running' | 'done' | 'failed'
    readonly error: string | null
  } | null
}

/** Body of an answer with a status of 400 or more. */
export interface Refusal {
  readonly error: { readonly code: string; readonly message: string }
}
