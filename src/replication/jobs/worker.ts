/** Runs one revision of one job again and again, each time under a new lease. */

import { onAbort } from '../../base/async/on-abort.ts'
import { Backoff } from '../../base/backoff.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import { type Task, taskOf } from '../../ports/tasks.ts'
import type { FlowProgress, Job, JobLease } from '../../sdk/api/replication/job-types.ts'
import type { Store } from '../../sdk/api/types.ts'
import { abortReason, Scope, sleep, withSignal } from '../../sdk/call/scope.ts'
import { HeldLease } from './lease.ts'
import type { JobEnv, JobRunner } from './types.ts'

/** The cap is low, so that a job resumes soon after its link is restored. */
const restartBackoff = { firstMs: 200, maxMs: 3000 }
/** A run that lasted this long starts the backoff again. */
const steadyMs = 30_000
/** Between the starts of two runs, so that a runner that returns at once cannot flood the cluster with grants. */
const spacingMs = 50
/** How often failures with the same code are logged. */
const repeatLogMs = 60_000
/** Longer than a standby takes to notice a free job. */
const offerMs = 5000
const acquireMs = 5000
const releaseMs = 2000
/** How long an aborted run may take to end. The next generation fences one that takes longer. */
const graceMs = 3000

export interface WorkerParts {
  readonly env: JobEnv
  readonly store: Store
  readonly holder: string
  readonly runner: JobRunner
}

const noProgress: FlowProgress = {
  direction: 'out',
  phase: 'copying',
  cursor: '',
  completeToMs: 0,
  copyObjects: 0,
  copyBytes: 0,
  feedChanges: 0,
  feedBytes: 0,
  error: '',
}

/** Settles like `work`, or rejects `graceMs` after the signal has aborted. */
async function withGrace(clock: Clock, work: Promise<void>, signal: AbortSignal): Promise<void> {
  await withSignal(work, signal).catch(() => undefined)
  const grace = new Scope(clock, { timeoutMs: graceMs }, 'end the run')
  await withSignal(work, grace.signal).finally(() => grace.close())
}

export class JobWorker {
  readonly listed: Job
  readonly #parts: WorkerParts
  readonly #task: Task
  readonly #stopped = new AbortController()
  /** The last grant that may still be in force. */
  #grant: JobLease | undefined
  #obstacle: string | undefined
  #logged: { readonly code: string; readonly atMs: number } | undefined

  constructor(parts: WorkerParts, listed: Job) {
    const log = parts.env.log.with({ kind: listed.kind, job: listed.name })
    this.#parts = { ...parts, env: { ...parts.env, log } }
    this.listed = listed
    this.#task = taskOf(parts.env, 'run a job', {
      instance: `${listed.kind} ${listed.name}`,
      coveredBy: ['REPLICATION_BROKEN', 'ARCHIVE_FAILING'],
    })
  }

  get hasLease(): boolean {
    return this.#grant !== undefined
  }

  /** False if the job has changed so that it needs a new worker. */
  canRun(job: Job): boolean {
    const { number, revision } = this.listed
    return (
      job.number === number && (job.revision === revision || this.#parts.runner.follows?.(this.listed, job) === true)
    )
  }

  stop(reason: StoreError): void {
    this.#stopped.abort(reason)
  }

  /** Resolves after `stop`, or when the job has another holder or revision. It then holds no lease. Never rejects. */
  async run(): Promise<void> {
    const { env } = this.#parts
    const { signal } = this.#stopped
    const backoff = new Backoff(restartBackoff)
    while (!signal.aborted) {
      const startMs = env.clock.monotonicMs()
      const outcome = await this.#runOnce().catch((error: unknown) => this.#failed(error))
      if (outcome === 'gone') {
        await sleep(env.clock, spacingMs, signal).catch(() => undefined)
        break
      }
      // Another machine may have that key, or that disk.
      if (outcome === 'lacks a key' || outcome === 'declined') {
        await this.#release()
        await sleep(env.clock, offerMs, signal).catch(() => undefined)
      }
      const ranMs = env.clock.monotonicMs() - startMs
      if (outcome === 'returned' || outcome === 'declined' || ranMs >= steadyMs) backoff.reset()
      const delayMs = outcome === 'returned' ? spacingMs - ranMs : backoff.next(env.entropy.unit())
      if (delayMs > 0) await sleep(env.clock, delayMs, signal).catch(() => undefined)
    }
    this.#task.close()
    await this.#release()
  }

  async #release(): Promise<void> {
    const { env, store } = this.#parts
    if (this.#grant === undefined) return
    // A lease that cannot be released expires.
    await store.admin.jobs.release(this.#grant, { timeoutMs: releaseMs }).catch(() => undefined)
    this.#grant = undefined
    env.log.info('job was released')
  }

  async #declines(): Promise<boolean> {
    const { env, store, holder, runner } = this.#parts
    const reason = await runner.obstacle?.({ store, job: this.listed, holder, signal: this.#stopped.signal })
    if (reason !== undefined && reason !== this.#obstacle) env.log.info('job is left to others', { reason })
    this.#obstacle = reason
    if (reason !== undefined) this.#task.succeeded()
    return reason !== undefined
  }

  async #runOnce(): Promise<'returned' | 'gone' | 'declined'> {
    const { env, store, holder, runner } = this.#parts
    const { kind, name } = this.listed
    if (runner.obstacle !== undefined && (await this.#declines())) return 'declined'
    const askedMs = env.clock.monotonicMs()
    // Not cancelled by `stop`: a grant that this process does not learn of would block the job for a whole lease.
    const grant = await store.admin.jobs
      .acquire({ kind, name }, holder, { timeoutMs: acquireMs })
      .catch((error: unknown) => {
        if (asStoreError(error, 'acquire the job').code === 'NOT_FOUND') return undefined
        throw error
      })
    if (grant !== undefined && !this.hasLease) env.log.info('job was acquired', { generation: grant.generation })
    this.#grant = grant
    if (grant === undefined || !this.canRun(grant.job) || this.#stopped.signal.aborted) return 'gone'
    const lease = new HeldLease(env.clock, store.admin.jobs, grant, askedMs)
    // The supervisor's long poll may be waiting on a former leader.
    lease.onSaved = ({ flows }) => {
      const error = flows.find((flow) => flow.error !== '')?.error
      if (error === undefined) this.#task.succeeded()
      else this.#task.failed(new StoreError('UNAVAILABLE', error))
    }
    lease.onChanged = (job) => {
      if (!this.canRun(job)) this.stop(new StoreError('CANCELLED', 'the job was changed'))
    }
    try {
      await this.#runUnder(lease)
      if (lease.signal.aborted) throw abortReason(lease.signal)
      return 'returned'
    } catch (error) {
      if (lease.signal.aborted) {
        this.#grant = undefined
        throw abortReason(lease.signal)
      }
      if (!this.#stopped.signal.aborted) await this.#storeError(lease, error)
      throw error
    } finally {
      lease.close()
    }
  }

  async #runUnder(lease: HeldLease): Promise<void> {
    const { env, store, runner } = this.#parts
    const { job, secret, generation } = lease.grant
    const scope = new Scope(env.clock, { signal: this.#stopped.signal }, 'run the job')
    const stopListening = onAbort(lease.signal, () => scope.abort(abortReason(lease.signal)))
    const { signal } = scope
    try {
      // Saves still work after a stop, so that the run can record its last progress.
      const running = runner({ env, store, job, secret, generation, signal, save: (save) => lease.save(save) })
      await withGrace(env.clock, running, signal)
    } finally {
      // Ends whatever a failed runner has left running.
      scope.abort(new StoreError('CANCELLED', 'the run has ended'))
      stopListening()
      scope.close()
    }
  }

  async #storeError(lease: HeldLease, thrown: unknown): Promise<void> {
    const error = asStoreError(thrown, 'run the job').message
    // The first save waits for those of the run, whose flows must not be replaced by older ones.
    await lease
      .save({})
      .then(({ flows }) =>
        lease.save({ flows: (flows.length > 0 ? flows : [noProgress]).map((flow) => ({ ...flow, error })) }),
      )
      .catch(() => undefined)
  }

  #failed(thrown: unknown): 'failed' | 'lacks a key' {
    if (this.#stopped.signal.aborted) return 'failed'
    const { clock, log, metrics } = this.#parts.env
    const { code, message, details } = asStoreError(thrown, 'run the job')
    // Each run starts with new state, so even a broken assertion does not stop the task.
    this.#task.failed(code === 'INTERNAL' ? message : new StoreError('UNAVAILABLE', message))
    metrics.count('holdfast_replicator_failed_runs_total', 1, { kind: this.listed.kind })
    if (code !== this.#logged?.code || clock.monotonicMs() - this.#logged.atMs >= repeatLogMs) {
      log.warn('job failed and is restarted', { code, reason: message })
      this.#logged = { code, atMs: clock.monotonicMs() }
    }
    return details.reason === 'wrong-key' ? 'lacks a key' : 'failed'
  }
}
