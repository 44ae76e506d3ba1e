/**
 * Follows the cluster's list of jobs, and keeps a worker for each job that this replicator may run.
 *
 * Invariant: a job has at most one worker here. Its successor starts only when it has ended.
 */

import { Backoff } from '../../base/backoff.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { taskOf } from '../../ports/tasks.ts'
import type { Job, JobKind, JobList } from '../../sdk/api/replication/job-types.ts'
import type { Store } from '../../sdk/api/types.ts'
import { Scope, sleep } from '../../sdk/call/scope.ts'
import type { JobEnv, JobRunner } from './types.ts'
import { JobWorker } from './worker.ts'

const starting = 'the replicator is starting'
const pollMs = 25_000
/** An expired lease does not end a long poll, so a standby asks again this often. */
const standbyMs = 1000
/** How long a reply may take beyond the wait. */
const replyMs = 5000
const listBackoff = { firstMs: 100, maxMs: 2000 }

/** A job of a kind without a runner is left to other replicators. */
export type JobRunners = Readonly<Partial<Record<JobKind, JobRunner>>>

export interface SupervisorParts {
  readonly env: JobEnv
  readonly store: Store
  /** Names this replicator in leases. */
  readonly holder: string
  readonly runners: JobRunners
  /** Called with the first list, and when an operator has changed it. */
  readonly onList?: ((list: JobList) => void) | undefined
  /** Called once, when the cluster has answered. */
  readonly onReady?: (() => void) | undefined
}

function keyOf({ kind, name }: Job): string {
  return `${kind}/${name}`
}

export class Supervisor {
  readonly #parts: SupervisorParts
  readonly #workers = new Map<string, { readonly worker: JobWorker; readonly ended: Promise<void> }>()
  #notReady: string | undefined = starting
  #wasReady = false
  /** The call that is in flight. A worker that ends cancels it, because the job may need a new one. */
  #poll: Scope | undefined
  /** The last list. Undefined if the next call must not wait. */
  #list: JobList | undefined

  constructor(parts: SupervisorParts) {
    this.#parts = parts
  }

  /** Why the replicator cannot work; undefined if it can. A standby is ready. */
  notReady(): string | undefined {
    return this.#notReady
  }

  /** The number of jobs whose lease this replicator holds. */
  get held(): number {
    return [...this.#workers.values()].filter(({ worker }) => worker.hasLease).length
  }

  /**
   * Runs until the signal aborts, and releases the leases. Waits for a cluster that is unreachable, at the start for at
   * most `waitMs`. Rejects if the cluster refuses the first call.
   */
  async run(signal: AbortSignal, waitMs: number = Number.POSITIVE_INFINITY): Promise<void> {
    const { clock, entropy } = this.#parts.env
    const backoff = new Backoff(listBackoff)
    const task = taskOf(this.#parts.env, 'follow the list of jobs', { everyMs: pollMs })
    const endMs = clock.monotonicMs() + waitMs
    while (!signal.aborted) {
      const error = await this.#step(signal)
      if (error === undefined) task.succeeded()
      else task.failed(error)
      if (error === undefined) backoff.reset()
      else if (!this.#wasReady && (!error.retryable || clock.monotonicMs() >= endMs)) throw error
      else {
        this.#lostCluster(error)
        await sleep(clock, backoff.next(entropy.unit()), signal).catch(() => undefined)
      }
    }
    this.#notReady = 'the replicator is stopping'
    const running = [...this.#workers.values()]
    for (const { worker } of running) worker.stop(new StoreError('CANCELLED', 'the replicator is stopping'))
    await Promise.all(running.map(({ ended }) => ended))
  }

  /** Waits for the next list and acts on it. Resolves to the failure of the call, if any. */
  async #step(signal: AbortSignal): Promise<StoreError | undefined> {
    const { env, store } = this.#parts
    const before = this.#list
    const waitMs = before?.jobs.some((job) => this.#lacksWorker(job)) === true ? standbyMs : pollMs
    const wait = before && { after: before.revision, waitMs }
    const startMs = env.clock.monotonicMs()
    const poll = new Scope(env.clock, { signal }, 'list the jobs')
    this.#poll = poll
    try {
      const timeoutMs = (wait?.waitMs ?? 0) + replyMs
      const list = await store.admin.jobs.list({ ...wait, timeoutMs, signal: poll.signal })
      if (poll.signal.aborted) return undefined
      this.#list = list
      this.#reachedCluster()
      this.#assign(list.jobs)
      if (list.revision !== before?.revision) this.#parts.onList?.(list)
      // A reply without news must not turn the long poll into a busy loop.
      const earlyMs = startMs + standbyMs - env.clock.monotonicMs()
      if (list.revision === before?.revision && earlyMs > 0) await sleep(env.clock, earlyMs, poll.signal)
      return undefined
    } catch (error) {
      this.#list = undefined
      return poll.signal.aborted ? undefined : asStoreError(error, 'list the jobs')
    } finally {
      poll.close()
    }
  }

  #reachedCluster(): void {
    if (this.#notReady === undefined) return
    this.#notReady = undefined
    this.#parts.env.log.info('replicator is ready', { id: this.#parts.holder })
    if (!this.#wasReady) this.#parts.onReady?.()
    this.#wasReady = true
  }

  #lostCluster({ message: reason }: StoreError): void {
    const { log } = this.#parts.env
    if (this.#notReady === undefined) log.warn('replicator lost the cluster', { reason })
    else if (this.#notReady === starting) log.info('replicator waits for the cluster', { reason })
    this.#notReady = reason
  }

  #lacksWorker(job: Job): boolean {
    return !job.paused && this.#parts.runners[job.kind] !== undefined && !this.#workers.has(keyOf(job))
  }

  #assign(jobs: readonly Job[]): void {
    const listed = new Map(jobs.map((job) => [keyOf(job), job]))
    for (const [key, { worker }] of this.#workers) {
      const job = listed.get(key)
      if (job !== undefined && worker.canRun(job)) continue
      worker.stop(new StoreError('CANCELLED', `the job was ${job === undefined ? 'removed' : 'changed'}`))
    }
    const { holder, runners } = this.#parts
    for (const job of jobs) {
      const runner = runners[job.kind]
      if (runner !== undefined && this.#lacksWorker(job) && (job.holder ?? holder) === holder) this.#start(job, runner)
    }
  }

  #start(job: Job, runner: JobRunner): void {
    const worker = new JobWorker({ ...this.#parts, runner }, job)
    const ended = worker.run().then(() => {
      this.#workers.delete(keyOf(job))
      this.#list = undefined
      this.#poll?.abort(new StoreError('CANCELLED', 'a job has ended'))
    })
    this.#workers.set(keyOf(job), { worker, ended })
  }
}
