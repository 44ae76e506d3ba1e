/**
 * Decides what the lifecycle rules of a paired bucket must leave alone (docs/RULES.md, rule 23). The leader asks before it
 * proposes an expiry, and from cluster version 4 `apply` asks again.
 *
 * Invariant: a primary expires a version only if the stored state proves that the peer got its latest change.
 */

import { utf8 } from '../../../base/bytes.ts'
import { crc32c } from '../../../base/crc32c.ts'
import { isStoreError } from '../../../model/errors.ts'
import { nullVersionId } from '../../../model/objects/attributes.ts'
import { flowDirections, jobLimits } from '../../../model/replication/jobs.ts'
import { mergeVersion } from '../../../model/replication/pairing.ts'
import { indexAfter } from '../feed/read.ts'
import { findJobNumber, holderOf, readJob, readJobTable } from '../jobs/read.ts'
import { jobKeys, jobNoteRecord } from '../jobs/schema.ts'
import { findVersion, type RecordReader, versionIdOf } from '../objects/versions.ts'
import { bucketKeys, bucketSettingsRecord, documentRecord } from '../schema/bucket-settings.ts'
import type { Expired } from '../schema/lifecycle-commands.ts'
import { deliveryKey, deliveryRecord, type StoredPairing } from '../schema/pairing-records.ts'
import type { ClusterRecord } from '../schema/records.ts'

/** `dormant`: the rules are from a release that did not run them in a replica. */
type Verdict = 'expires' | 'waits' | 'dormant'

interface Subject {
  readonly state: RecordReader
  readonly cluster: Pick<ClusterRecord, 'version' | 'incarnation'>
  readonly nowMs: number
  readonly bucket: string
  readonly number: number
}

interface Progress {
  /** Empty if nothing is known to be delivered. */
  readonly cursor: string
  /** Both directions of a two-way rule follow their feeds. */
  readonly isRunning: boolean
  isParked(key: string, versionId: string): boolean
}

/** A collision only delays an expiry. */
export function parkedVersionHash(key: string, versionId: string): number {
  return crc32c(utf8(`${versionId}:${key}`))
}

function progressOfJob({ state, cluster, nowMs, bucket }: Subject): Progress | undefined {
  const number = findJobNumber(readJobTable(state), { kind: 'replication', name: bucket })
  const job = number === undefined ? undefined : readJob(state, number)
  const out = job?.progress.flows.find(({ direction }) => direction === 'out')
  if (job === undefined || out === undefined) return undefined
  const { flows, notes } = job.progress
  // Below version 4, an expiry cannot be withdrawn, so the peer's changes must have arrived first.
  const neededMs = cluster.version < mergeVersion ? nowMs - jobLimits.leaseMs / 2 : 0
  const follows = flows.every(
    (flow) => flow.phase === 'following' && flow.error === '' && flow.completeToMs >= neededMs,
  )
  const hasNote = (key: string, versionId: string): boolean =>
    state.get(jobKeys.note(notes.parked.set, { key, versionId }), jobNoteRecord) !== undefined
  return {
    cursor: out.phase === 'following' && notes.parked.dropped === 0 ? out.cursor : '',
    isRunning: follows && !job.settings.paused && holderOf(job.lease, cluster.incarnation, nowMs) !== undefined,
    isParked: (key, versionId) =>
      notes.parked.count > 0 && flowDirections.some((direction) => hasNote(key, `${direction}:${versionId}`)),
  }
}

function progressOfReport({ state, nowMs, number }: Subject): Progress | undefined {
  const report = state.get(deliveryKey(number), deliveryRecord)
  if (report === undefined) return undefined
  const isRunning = Math.abs(nowMs - report.atMs) < jobLimits.leaseMs
  const isParked = (key: string, versionId: string): boolean =>
    report.parked.includes(parkedVersionHash(key, versionId))
  return { cursor: report.cursor, isRunning, isParked }
}

/** Every change with a lower Raft index is delivered or parked. */
function deliveredBelow({ state, bucket }: Subject, cursor: string): number {
  if (cursor === '' || cursor === 'start') return 0
  try {
    return indexAfter(state, bucket, cursor)
  } catch (error) {
    if (isStoreError(error)) return 0
    throw error
  }
}

function primaryGuard(subject: Subject, pairing: StoredPairing): (target: Expired) => Verdict {
  const { state, bucket, number } = subject
  const progress = pairing.side === 0 ? progressOfJob(subject) : progressOfReport(subject)
  if (pairing.twoWay && progress?.isRunning !== true) return () => 'waits'
  // Until the rule is reversed, a promoted bucket owes only what it has written since.
  const below = deliveredBelow(subject, progress?.cursor ?? pairing.promotion[0]?.cursor ?? '')
  const isSuspended = state.get(bucketKeys.settings(bucket), bucketSettingsRecord)?.versioning === 'Suspended'
  const isOwed = (key: string, versionId: string, fromIndex = below): boolean => {
    const object = findVersion(state, number, key, versionId)?.object
    return (
      object !== undefined && (object.version >= fromIndex || progress?.isParked(key, versionIdOf(object)) === true)
    )
  }
  const waits = (target: Expired): boolean => {
    const { key } = target
    // While the latest version is parked, an older one may be all that the peer has of the key.
    if (target.kind === 'noncurrent') return isOwed(key, target.versionId) || isOwed(key, '', Number.POSITIVE_INFINITY)
    // With suspended versioning, the new delete marker also destroys the null version.
    return isOwed(key, '') || (isSuspended && isOwed(key, nullVersionId))
  }
  return (target) => (waits(target) ? 'waits' : 'expires')
}

function replicaVerdict({ state, bucket }: Subject, { session }: StoredPairing): Verdict {
  if (state.get(bucketKeys.document('lifecycle', bucket), documentRecord)?.inReplica !== true) return 'dormant'
  // A former primary gets a session only after its last writes were delivered or rescued.
  return session.length === 0 ? 'waits' : 'expires'
}

/** The result is valid for the present state. Uploads are not replicated, so they never wait. */
export function expiryGuard(subject: Subject, pairing: StoredPairing | undefined): (target: Expired) => Verdict {
  if (pairing === undefined) return () => 'expires'
  const verdict = pairing.role === 'replica' ? replicaVerdict(subject, pairing) : undefined
  const judge = verdict === undefined ? primaryGuard(subject, pairing) : () => verdict
  return (target) => (target.kind === 'upload' || !target.key.startsWith(pairing.prefix) ? 'expires' : judge(target))
}
