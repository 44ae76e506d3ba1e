/**
 * The leader's part of jobs: it answers long polls, removes dropped notes and reports the lag. It sets no timer in a
 * cluster without jobs, other than the end of a long poll.
 */

import type { FeedBacklog } from '../../core/meta/feed/read.ts'
import { lagOf } from '../../core/meta/jobs/lag.ts'
import { holderOf, readJob, readJobState, readJobTable, type StoredJob } from '../../core/meta/jobs/read.ts'
import type { ArchiveStatus } from '../../model/archive/status.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { HealthFinding } from '../../model/health-codes.ts'
import { s3Version } from '../../model/objects/attributes.ts'
import { isArchiveKind, type JobLag, type PairedBucket } from '../../model/replication/jobs.ts'
import type { Sample } from '../../ports/metrics.ts'
import { type LeaderContext, Worker } from '../control/runtime/leader-context.ts'
import { metricsShowNames } from '../security/metric-names.ts'
import type { Caller } from '../rpc/callers.ts'
import { ArchiveWatch } from './archives/watch.ts'
import { PairedBuckets } from './paired-buckets.ts'
import { LeaseRenewals } from './renewals.ts'
import { jobFindings, jobSamples, numberedName } from './report.ts'
import { decryptSecret, unreadableSecret } from './secrets.ts'
import { settingFindings } from './setting-findings.ts'
import { type JobFailure, JobWatch, type WatchedJob } from './watch.ts'
import { keyRingOf } from '../keys/ring.ts'

/** Long polls hold places of the node's limit on calls in flight. */
const waitersMax = 256
const sweptNotesMax = 512
/** Leaves room in the log for clients. */
const sweepPauseMs = 20

export interface JobsStatus {
  readonly lags: readonly JobLag[]
  readonly codes: readonly HealthFinding[]
  readonly pairedBuckets: PairedBucket[]
  readonly archives?: readonly ArchiveStatus[]
  readonly notices?: readonly HealthFinding[]
}

export class JobControl {
  readonly watch: JobWatch
  readonly renewals: LeaseRenewals
  readonly #archives: ArchiveWatch
  readonly #paired: PairedBuckets
  readonly #context: LeaderContext
  readonly #sweeper: Worker
  readonly #waiters = new Set<() => void>()
  readonly #owed: ReadonlyMap<string, number>
  #isClosed = false

  /** `owed`: by bucket, the expired versions that wait for their copy. */
  constructor(context: LeaderContext, owed: ReadonlyMap<string, number>, failed: (failure: JobFailure) => void) {
    this.#context = context
    this.#owed = owed
    this.watch = new JobWatch(context, () => this.#jobs(), failed)
    this.renewals = new LeaseRenewals(context)
    this.#archives = new ArchiveWatch(context, this.renewals)
    this.#paired = new PairedBuckets(context)
    this.#sweeper = new Worker(context, 'remove the notes of jobs', () => this.#sweep())
  }

  /** At the start of a term, and when an operator has created, changed or removed a job. */
  changed(): void {
    for (const wake of this.#waiters) wake()
    this.#sweeper.kick()
    this.watch.poll()
  }

  /** Ends all long polls, because this node steps down or stops. Their clients ask again and find the new leader. */
  close(): void {
    this.#isClosed = true
    for (const wake of this.#waiters) wake()
  }

  /** Resolves when the table's revision is not `after`, at the latest after `waitMs`. May resolve early. */
  async wait(after: number, waitMs: number, caller: Caller): Promise<void> {
    if (this.#isClosed || readJobTable(this.#context.points.records).revision !== after) return
    if (this.#waiters.size >= waitersMax) {
      throw new StoreError('OVERLOADED', `${waitersMax} clients wait for a change of the jobs: try again later`, {
        details: { retryAfterMs: 1000 },
      })
    }
    let wake = (): void => undefined
    const woken = new Promise<void>((resolve) => {
      wake = resolve
    })
    const timer = this.#context.after(waitMs, wake)
    this.#waiters.add(wake)
    try {
      await caller.wait(woken)
    } finally {
      timer.cancel()
      this.#waiters.delete(wake)
    }
  }

  /** In the order of their creation. */
  lags(): JobLag[] {
    return this.#jobs().map(({ lag }) => lag)
  }

  samples(): Sample[] {
    const showsNames = metricsShowNames(this.#context.env.security)
    const lags = this.#jobs().map(({ number, lag }) => (showsNames ? lag : { ...lag, name: numberedName(number) }))
    const value = [...this.#owed.values()].reduce((sum, count) => sum + count, 0)
    return [...jobSamples(lags), ...this.#archives.samples(), { name: 'holdfast_lifecycle_waiting_versions', value }]
  }

  async status(): Promise<JobsStatus> {
    if (this.#context.version < s3Version) return { lags: [], codes: [], pairedBuckets: [] }
    const ruled = this.lags().flatMap(({ kind, bucket }) => (kind === 'webhook' ? [] : [bucket]))
    const paired = await this.#paired.all()
    const pairedBuckets = this.#paired.describe(paired.filter(({ bucket }) => !ruled.includes(bucket)))
    const jobs = this.#jobs()
    const lags = jobs.map(({ lag }) => lag)
    const overdue = jobs.flatMap(({ number, lag }) => (this.watch.isOverdue(number) ? [lag] : []))
    const archives = this.#archives.list()
    const isReplicated = pairedBuckets.length > 0 || lags.some(({ kind }) => kind === 'replication')
    const found = this.#archives.findings(archives, isReplicated)
    return {
      lags,
      codes: [
        ...jobFindings(lags, new Set(overdue)),
        ...settingFindings(this.#context, paired, this.#owed),
        ...found.filter(({ severity }) => severity !== 'notice'),
      ],
      notices: found.filter(({ severity }) => severity === 'notice'),
      archives,
      pairedBuckets,
    }
  }

  #jobs(): WatchedJob[] {
    const { records } = this.#context.points
    return readJobTable(records).jobs.flatMap(({ of, number }) => {
      const job = isArchiveKind(of) ? undefined : readJob(records, number)
      return job === undefined ? [] : [{ number, lag: this.#lagOf(job), renewedMs: job.lease.renewedMs }]
    })
  }

  #lagOf(job: StoredJob): JobLag {
    const { env, points, appliedIncarnation } = this.#context
    const { bucket, createdMs } = job.settings
    const nowMs = env.clock.wallMs()
    return lagOf(job, {
      nowMs,
      hasHolder: holderOf(job.lease, appliedIncarnation, nowMs) !== undefined,
      obstacle: decryptSecret(keyRingOf(env.security, points), job.settings) === undefined ? unreadableSecret : '',
      // The bucket may have been deleted or replaced since.
      bucketCreatedMs: Math.min(createdMs, points.bucket(bucket)?.createdMs ?? createdMs),
      expiryWaiting: this.#owed.get(bucket),
      webhookState: job.settings.of === 'webhook' ? readJobState(points.records, job.number) : undefined,
      backlog: (cursor, of = bucket) => this.#backlog(of, cursor),
    })
  }

  #backlog(bucket: string, cursor: string): FeedBacklog | undefined {
    // These two name the current ends of the feed, and would hide trimmed changes.
    if (cursor === '' || cursor === 'start') return undefined
    try {
      return this.#context.points.feedBacklog(bucket, cursor)
    } catch (error) {
      if (isStoreError(error)) return undefined
      throw error
    }
  }

  async #sweep(): Promise<void> {
    for (;;) {
      const [set] = readJobTable(this.#context.points.records).droppedNoteSets
      if (set === undefined) return
      const notes = await this.#context.queries.jobNotes(set, undefined, sweptNotesMax)
      const isLast = notes.length < sweptNotesMax
      const reply = await this.#context.propose({ kind: 'sweepJobNotes', set, notes, isLast })
      if (!reply.ok) throw new StoreError(reply.code, reply.message)
      this.#sweeper.progressed()
      await this.#context.sleep(sweepPauseMs)
    }
  }
}
