/** The settings and the state of a replication rule, as its job stores them. */

import type { FlowDirection, FlowProgress, Job, JobName } from '../../model/replication/jobs.ts'
import type { S3Endpoint } from '../../model/replication/s3-address.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { Site } from '../copy/types.ts'
import type { Remote } from '../jobs/types.ts'

/** An operator asks for an action by raising its number in the spec. The replicator answers with that number in the state. */
export interface Requests {
  readonly failover: number
  /** Continues a rule that is held. */
  readonly force: number
  readonly repair: number
}

export interface S3Destination extends S3Endpoint {
  readonly bucket: string
  /** It is put before every key. Empty, or it ends with a slash. */
  readonly prefix: string
  /** An encrypted object may be copied to a store that does not encrypt it. */
  readonly allowsUnencrypted: boolean
  readonly copiesTags: boolean
}

/** The keys that must be checked again, because a write to an S3 destination may arrive late (offsite/rechecks.ts). */
export interface Rechecks {
  /** The cursor before the oldest doubtful write that `waiting` does not cover. */
  readonly open?: string | undefined
  readonly waiting?: { readonly cursor: string; readonly dueMs: number } | undefined
}

export interface RuleSpec {
  readonly pairId: string
  /** Without the credentials, which are the job's secret. */
  readonly remote: Omit<Remote, 'credentials'>
  readonly remoteBucket: string
  readonly prefix: string
  readonly twoWay: boolean
  readonly deletes: boolean
  /** 0 for no limit. */
  readonly bytesPerSecond: number
  readonly requests: Requests
  /** The latest repair request also removes what only the destination has. */
  readonly repairDeletes: boolean
  /** Present if the destination is an S3 store instead of a cluster. */
  readonly s3?: S3Destination | undefined
}

/** Counted since the rule was added. A run that fails loses what it counted after its last save. */
export interface TrafficTotals {
  /** To and from the remote cluster, with retries and metadata. */
  readonly sentBytes: number
  readonly receivedBytes: number
  /** Of the objects that were read for copying, in either direction. */
  readonly contentBytes: number
}

export const noTraffic: TrafficTotals = { sentBytes: 0, receivedBytes: 0, contentBytes: 0 }

export interface RuleState {
  /** Of a one-way rule. A two-way rule has both directions. */
  readonly direction: FlowDirection
  readonly failovers: number
  readonly answered: Requests
  /** Why the latest planned failover was abandoned. Empty if it was not. */
  readonly failoverError: string
  /** The source is read-only and verified, so that only the promotion of a planned failover remains. */
  readonly drained: boolean
  /** The destination holds only what this rule copied, so a resynchronization may replace and remove versions there. */
  readonly isMirror: boolean
  /** Why the rule waits for an operator. Empty if it does not. */
  readonly held: string
  /** An old position in the destination's feed. It becomes foreign if the destination is restored from a backup. */
  readonly destinationCursor: string
  /** The last key that the first copy or a resynchronization finished. */
  readonly copiedTo: Readonly<Record<FlowDirection, string>>
  /** While a two-way rule resynchronizes only because of trimmed feeds: both sites got every change before this time. */
  readonly sharedToMs?: number | undefined
  /** The highest sequence that each direction has passed. A later write has a higher one, even if time was set back. */
  readonly passed?: Readonly<Partial<Record<FlowDirection, number>>> | undefined
  readonly traffic?: TrafficTotals | undefined
  readonly rechecks?: Rechecks | undefined
}

export const noRequests: Requests = { failover: 0, force: 0, repair: 0 }

export function newState(isMirror: boolean, destinationCursor: string): RuleState {
  const idle = { failovers: 0, answered: noRequests, failoverError: '', drained: false, held: '' }
  return { direction: 'out', ...idle, isMirror, destinationCursor, copiedTo: { out: '', in: '' } }
}

/** A bucket has at most one rule, so the rule has the bucket's name. */
export function ruleName(bucket: string): JobName {
  return { kind: 'replication', name: bucket }
}

export function specOf(job: Job): RuleSpec {
  return JSON.parse(job.spec) as RuleSpec
}

export function stateOf(job: Job): RuleState {
  return JSON.parse(job.state) as RuleState
}

export function isPending(spec: RuleSpec, state: RuleState, request: keyof Requests): boolean {
  return spec.requests[request] > state.answered[request]
}

export function remoteOf(spec: RuleSpec, secret: string | undefined): Remote {
  return secret === undefined
    ? spec.remote
    : { ...spec.remote, credentials: JSON.parse(secret) as Remote['credentials'] }
}

export function opposite(direction: FlowDirection): FlowDirection {
  return direction === 'out' ? 'in' : 'out'
}

/** The source of each direction. */
export type Sources = Readonly<Record<FlowDirection, Site>>

export function sourcesOf(job: Job, local: Store, remote: Store): Sources {
  return { out: { store: local, bucket: job.bucket }, in: { store: remote, bucket: specOf(job).remoteBucket } }
}

/** A flow that begins by comparing both buckets, and then follows the feed from `cursor`. */
export function newFlow(direction: FlowDirection, cursor: string, completeToMs: number): FlowProgress {
  const counts = { copyObjects: 0, copyBytes: 0, feedChanges: 0, feedBytes: 0 }
  return { direction, phase: 'copying', cursor, completeToMs, ...counts, error: '' }
}
