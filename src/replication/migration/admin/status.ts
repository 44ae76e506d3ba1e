/** Describes a migration, and waits for the pass that answers a request. */

import { isAnswered } from '../../../core/migration/passes.ts'
import { secondsLeft } from '../../../core/migration/progress.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import type { Job } from '../../../model/replication/jobs.ts'
import type { Amount, EndedPass, Evidence, Pass } from '../../../model/replication/migration.ts'
import { sleep } from '../../../sdk/call/scope.ts'
import { restoreOf, specOf, stateOf } from '../job.ts'
import { findMigration, type Operator } from './operator.ts'

export interface MigrationStatus {
  readonly bucket: string
  readonly source: string
  /** `idle`: between two passes. `waiting`: no replicator runs it. `finishing`: a `finish` was interrupted. */
  readonly state: 'copying' | 'proving' | 'idle' | 'waiting' | 'broken' | 'finishing'
  readonly error: string
  /** The pass that is running. */
  readonly pass: Pick<Pass, 'number' | 'kind' | 'startedMs'> | null
  readonly total: Amount | null
  readonly done: Amount | null
  readonly perSecond: Amount | null
  readonly secondsLeft: number | null
  readonly lastPass: EndedPass | null
  /** From the last pass that a command asked for. */
  readonly evidence: Evidence | null
  /** By all passes so far. */
  readonly copied: Amount
  readonly parked: number
  readonly isOffSiteCopy: boolean
}

export interface ParkedEntry {
  readonly key: string
  readonly versionId: string
  readonly bytes: number
  readonly reason: string
}

/** A short pass is noticed at once, and a long one costs the leader little. */
const pollMs = { first: 25, step: 2, max: 500 }

function stateName(job: Job, error: string, pass: Pass | undefined): MigrationStatus['state'] {
  if (specOf(job).proof !== undefined) return 'finishing'
  if (job.holder === undefined) return 'waiting'
  if (error !== '') return 'broken'
  if (pass === undefined && isAnswered(stateOf(job), specOf(job).request)) return 'idle'
  return pass?.kind === 'proof' ? 'proving' : 'copying'
}

export function statusOf(job: Job): MigrationStatus {
  const { pass, last, answer, total, progress, copied } = stateOf(job)
  const error = job.flows[0]?.error ?? ''
  const state = stateName(job, error, pass)
  const perSecond = state === 'copying' || state === 'proving' ? progress?.perSecond : undefined
  return {
    bucket: job.bucket,
    source: job.target,
    state,
    error,
    pass: pass ? { number: pass.number, kind: pass.kind, startedMs: pass.startedMs } : null,
    total: total ?? null,
    done: progress?.done ?? null,
    perSecond: perSecond ?? null,
    secondsLeft: (total && progress && perSecond && secondsLeft(total, progress.done, perSecond)) ?? null,
    lastPass: last ?? null,
    evidence: answer?.evidence ?? null,
    copied: {
      versions: copied.versions + (pass?.tally.copied ?? 0),
      bytes: copied.bytes + (pass?.tally.copiedBytes ?? 0),
    },
    parked: Math.max(job.notes.parked.count, last?.tally.parked ?? 0, pass?.tally.parked ?? 0),
    isOffSiteCopy: (restoreOf(job) ?? 'no') !== 'no',
  }
}

/** The job keeps at most 10,000. */
export async function parkedOf({ store, signal }: Operator, job: Job): Promise<ParkedEntry[]> {
  const parked: ParkedEntry[] = []
  if (job.notes.parked.count === 0) return parked
  for await (const { key, versionId, bytes, reason } of store.admin.jobs.notes(job, 'parked', { signal })) {
    parked.push({ key, versionId, bytes, reason })
  }
  return parked
}

/**
 * Resolves with the job once the request in `asked` is answered. It waits through outages of the source and of this
 * cluster, and rejects with a failure that needs an operator.
 */
export async function waitForAnswer(
  operator: Operator,
  asked: Job,
  onStatus: (status: MigrationStatus) => void,
): Promise<{ job: Job; answer: EndedPass }> {
  const { request } = specOf(asked)
  for (let waitMs = pollMs.first; ; waitMs = Math.min(pollMs.max, waitMs + pollMs.step)) {
    await sleep(operator.env.clock, waitMs, operator.signal)
    const job = await findMigration(operator, asked.bucket).catch((thrown: unknown) => {
      if (operator.signal.aborted || !asStoreError(thrown, 'read the migration').retryable) throw thrown
      return null
    })
    if (job === null) continue
    if (job?.number !== asked.number) {
      throw new StoreError('CONDITION_FAILED', `the migration of ${asked.bucket} was finished or cancelled meanwhile`)
    }
    const { answer, failure } = stateOf(job)
    if (answer !== undefined && answer.request >= request.number) return { job, answer }
    if (failure !== undefined && failure.request >= request.number) {
      throw new StoreError(failure.code, `${failure.message} (the migration of ${job.bucket} keeps trying)`)
    }
    onStatus(statusOf(job))
  }
}
