/**
 * Jobs: replication rules, webhooks, migrations and archives. The cluster gives each to one replicator under a lease.
 * They need cluster version 3. The lists of names are stored by position, so names may only be appended.
 */

import type { BucketRole } from './pairing.ts'

export const jobKinds = ['replication', 'webhook', 'migration', 'archive', 'archive-get', 'archive-test'] as const
export type JobKind = (typeof jobKinds)[number]

/** An older meta node cannot decode a command that names a migration. */
export const migrationVersion = 4
export const archiveVersion = 5

/** These jobs read or write the whole cluster. Only the archiver runs them: a replicator with the master key. */
export function isArchiveKind(kind: unknown): boolean {
  return kind === 'archive' || kind === 'archive-get' || kind === 'archive-test'
}

export interface JobName {
  readonly kind: JobKind
  readonly name: string
}

/** `held`: the job waits for an operator. `switching`: a failover is in progress. */
export const flowPhases = ['copying', 'following', 'switching', 'held'] as const
export type FlowPhase = (typeof flowPhases)[number]

/** `out`: the changes come from this cluster's feed. `in`: they come from the remote cluster's. */
export const flowDirections = ['out', 'in'] as const
export type FlowDirection = (typeof flowDirections)[number]

/** The progress of one direction of a job, as its replicator saved it. */
export interface FlowProgress {
  readonly direction: FlowDirection
  readonly phase: FlowPhase
  /** Every change up to this cursor is delivered or parked. */
  readonly cursor: string
  /** Every change before this time of the source is delivered. It stays before the oldest parked change. 0: none yet. */
  readonly completeToMs: number
  /** What the first copy or a resynchronization still has to compare. */
  readonly copyObjects: number
  readonly copyBytes: number
  /** The changes after `cursor`, as last seen. For `out`, the leader reads its own feed instead. */
  readonly feedChanges: number
  readonly feedBytes: number
  /** Why the flow is held or makes no progress. Empty while it works. */
  readonly error: string
}

/** `parked`: a change that cannot be delivered. `conflict`: the loser of concurrent writes. `stranded`: a write that a failover left behind. */
export const noteKinds = ['parked', 'conflict', 'stranded'] as const
export type NoteKind = (typeof noteKinds)[number]

export interface NoteName {
  readonly kind: NoteKind
  readonly key: string
  readonly versionId: string
}

export interface JobNote extends NoteName {
  readonly bytes: number
  readonly timeMs: number
  /** One line for the operator. */
  readonly reason: string
  /** For the replicator. The cluster does not interpret it. */
  readonly data: string
}

export interface Job extends JobName {
  /** Never reused, so a lease of a removed job does not fit its successor. */
  readonly number: number
  /** The bucket of this cluster that the job follows. Empty if it follows none. */
  readonly bucket: string
  /** Names the destination in status and messages. It holds no secret. */
  readonly target: string
  readonly createdMs: number
  /** The operator's settings, as JSON. The cluster does not interpret them. */
  readonly spec: string
  readonly paused: boolean
  /** Present if a restore has paused it. */
  readonly isSuspended?: true
  /** Rises with each change of `spec`, `target`, `paused` or the secret. */
  readonly revision: number
  /** The replicator's own state, as JSON. The cluster does not interpret it. */
  readonly state: string
  readonly flows: readonly FlowProgress[]
  /** `dropped` counts the notes that did not fit. */
  readonly notes: Readonly<
    Record<NoteKind, { readonly count: number; readonly bytes: number; readonly dropped: number }>
  >
  /** Undefined while no lease is in force. */
  readonly holder?: string | undefined
}

/** How far a job is behind, computed by the leader when it is asked. It is never less than the true lag. */
export interface JobLag extends JobName {
  readonly bucket: string
  readonly target: string
  /** `waiting`: no replicator has the job. `broken`: a flow reports an error. */
  readonly state: FlowPhase | 'paused' | 'waiting' | 'broken'
  readonly directions: readonly FlowDirection[]
  /** The age of the oldest change that may not be delivered: the recovery point (RPO). */
  readonly lagSeconds: number
  /** Both include parked changes. */
  readonly lagObjects: number
  readonly lagBytes: number
  readonly parked: number
  readonly conflicts: number
  readonly stranded: number
  /** The versions of this cluster's bucket whose expiry waits for the rule. Absent if there are none. */
  readonly expiryWaiting?: number
  readonly error: string
}

/** A bucket that is paired with one of another cluster, and has no replication rule in this one. */
export interface PairedBucket {
  readonly bucket: string
  readonly role: BucketRole
  readonly peer: string
  readonly twoWay: boolean
  /** The time since the bucket was last known to be complete. Null before the first copy ends, and for a one-way primary. */
  readonly lagSeconds: number | null
}

export const jobLimits = {
  jobsMax: 256,
  /** Of `spec`, `state` and the secret, each. */
  textBytesMax: 32 * 1024,
  /** For each job and kind. */
  notesMax: 10_000,
  /** Added and removed notes in one save. */
  notesPerSaveMax: 256,
  /** Of a note's `reason` and `data`, and of a flow's `error`, each. Longer reasons and errors are cut. */
  noteBytesMax: 1024,
  leaseMs: 10_000,
} as const
