/**
 * Runs the tasks of one archive when they are due, and saves their progress and results in its job.
 *
 * Invariant: a run answers only the requests that were known at its start.
 */

import { dueInMs, isRequested } from '../../core/archive/schedule.ts'
import { type ArchiveSpec, archiveSpecOf, type ArchiveTask } from '../../model/archive/spec.ts'
import { type ArchiveState, archiveStateOf, type TaskRun } from '../../model/archive/state.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { jobLimits } from '../../model/replication/jobs.ts'
import { ProgressMeter, type WorkCount } from '../../model/tasks/progress.ts'
import { absence } from '../../replication/archive/directory/marker.ts'
import type { JobRun } from '../../replication/jobs/types.ts'
import { abortReason, Scope, sleep, throwIfAborted } from '../../sdk/call/scope.ts'
import { onlyAddsRequests } from './requests.ts'

export interface TaskContext {
  readonly state: () => ArchiveState
  /** The change is saved with the next progress, or with the result. */
  readonly update: (change: ArchiveState) => void
  readonly onProgress: (count: Omit<WorkCount, 'work'>) => void
  /** Also aborts when the task has ended. */
  readonly signal: AbortSignal
}

export type TaskBodies = Readonly<Record<ArchiveTask, (context: TaskContext) => Promise<void>>>

/** The queues run at the same time, so a point that takes days delays no refill. Pruning must not run beside a point. */
const queues: readonly (readonly ArchiveTask[])[] = [['list', 'point', 'prune'], ['rehearsal'], ['refill'], ['scrub']]
/** Bounds how long a jump of cluster time, or a long poll to a former leader, goes unnoticed. */
const lookMs = 30_000
const progressMs = 2000
/** A rehearsal that ends the process each time, as for lack of memory, must leave time for points. */
const interruptedRehearsalMs = 3_600_000

/** Whether this machine sees the archive's directory. A bucket is never absent. */
export interface Presence {
  /** It was absent before this run. */
  readonly wasAbsent: boolean
  /** Resolves to the cause while it is absent. */
  absence(signal: AbortSignal, isDoubted: boolean): Promise<string | undefined>
}

export class Scheduler {
  readonly #presence: Presence
  readonly #run: JobRun
  readonly #bodies: TaskBodies
  readonly #sleepers = new Set<Scope>()
  /** Monotonic. */
  readonly #rehearsesFromMs: number
  #spec: ArchiveSpec
  #state: ArchiveState
  /** The check values of the master key: now, and at the start of the last point. */
  readonly #keys: { now?: string | undefined; tried?: string | undefined } = {}

  constructor(run: JobRun, bodies: TaskBodies, presence: Presence) {
    const saved = archiveStateOf(run.job)
    this.#run = run
    this.#bodies = bodies
    this.#spec = archiveSpecOf(run.job)
    this.#presence = presence
    const isBack = presence.wasAbsent || saved.absence !== undefined || saved.hasReturned
    const hasReturned = (isBack && !this.#spec.readOnly && Boolean(this.#spec.awayMs)) || undefined
    this.#state = { ...saved, running: {}, absence: undefined, hasReturned }
    this.#rehearsesFromMs = run.env.clock.monotonicMs() + (saved.running?.rehearsal ? interruptedRehearsalMs : 0)
  }

  /** Resolves when the directory is absent. Rejects when the run's signal aborts or the cluster fails. No task runs then. */
  async run(): Promise<void> {
    await this.#save()
    const scope = new Scope(this.#run.env.clock, { signal: this.#run.signal }, 'run the archive')
    const loops = [this.#followRequests(scope.signal), ...queues.map((queue) => this.#serve(queue, scope.signal))]
    await Promise.all(
      loops.map((loop) => loop.catch((error: unknown) => scope.abort(asStoreError(error, 'run the archive')))),
    )
    scope.close()
    const { message, details } = abortReason(scope.signal)
    if (details.reason !== 'directory-absent') return throwIfAborted(scope.signal)
    this.#update({ running: {}, absence: message.slice(0, jobLimits.noteBytesMax) })
    await this.#save()
  }

  async #requirePresence(signal: AbortSignal, isDoubted = false): Promise<void> {
    const cause = await this.#presence.absence(signal, isDoubted)
    if (cause !== undefined) throw absence(cause)
  }

  async #followRequests(signal: AbortSignal): Promise<void> {
    const { store, job } = this.#run
    for (let after = 0; !signal.aborted;) {
      const { jobs, revision } = await store.admin.jobs.list({ after, waitMs: lookMs, signal })
      const latest = jobs.find(({ number }) => number === job.number)
      // A request that follows new settings is for the next run, which has them.
      if (revision !== after && latest !== undefined && onlyAddsRequests(job, latest)) {
        this.#spec = archiveSpecOf(latest)
        this.#wake()
      }
      after = revision
    }
  }

  /** The tasks of a queue take turns, so one that is always due starves no other. */
  async #serve(queue: readonly ArchiveTask[], signal: AbortSignal): Promise<void> {
    const { clock } = this.#run.env
    for (let turns = queue; !signal.aborted;) {
      if (queue.includes('point'))
        this.#keys.now = (await this.#run.store.admin.masterKey.status({ signal })).check ?? undefined
      const nowMs = await this.#nowMs(signal)
      const waits = turns.map((task) => this.#dueInMs(task, nowMs))
      const due = turns[waits.findIndex((waitMs) => waitMs <= 0)]
      if (due === undefined) {
        const sleeper = new Scope(clock, { signal }, 'wait for a task')
        this.#sleepers.add(sleeper)
        await sleep(clock, Math.min(lookMs, ...waits), sleeper.signal).catch(() => undefined)
        this.#sleepers.delete(sleeper)
        sleeper.close()
      } else {
        turns = [...turns.filter((task) => task !== due), due]
        await this.#perform(due, nowMs, signal)
      }
    }
  }

  #dueInMs(task: ArchiveTask, nowMs: number): number {
    // A new master key opens the archive only once a point was made under it.
    const known = [undefined, this.#keys.tried, this.#state.newest?.masterKeyCheck]
    if (task === 'point' && !this.#spec.readOnly && !known.includes(this.#keys.now)) return 0
    const waitMs = dueInMs(task, this.#spec, this.#state, nowMs)
    if (task !== 'rehearsal' || isRequested(task, this.#spec, this.#state)) return waitMs
    return Math.max(waitMs, this.#rehearsesFromMs - this.#run.env.clock.monotonicMs())
  }

  async #perform(task: ArchiveTask, startedMs: number, signal: AbortSignal): Promise<void> {
    const { env } = this.#run
    const request = this.#spec.requests[task] ?? 0
    const before = this.#state.runs?.[task]
    if (task === 'point') this.#keys.tried = this.#keys.now
    await this.#requirePresence(signal)
    const error = await this.#attempt(task, signal)
    // An interrupted task has not failed. The next holder of the lease repeats it.
    throwIfAborted(signal)
    if (error !== undefined) await this.#requirePresence(signal, true)
    if (task === 'point') this.#update({ hasReturned: undefined })
    const count = 1 + ((before?.request === request && before.failure?.count) || 0)
    const failure = error && { code: error.code, message: error.message.slice(0, jobLimits.noteBytesMax), count }
    if (failure) env.log.warn('archive task failed', { task, code: failure.code, reason: failure.message })
    const isUnanswered = failure && (before?.request !== request || before.isUnanswered)
    const ended: TaskRun = { request, startedMs, endedMs: await this.#nowMs(signal), failure, isUnanswered }
    const { runs, running } = this.#state
    this.#update({ runs: { ...runs, [task]: ended }, running: { ...running, [task]: undefined } })
    // Almost every refill finds nothing to do, and must not fill the log.
    if (task === 'refill' && before?.request === request && !(failure || before.failure || running?.refill)) return
    await this.#save()
    // The worker then offers the job to the other archivers.
    if (error?.details.reason === 'wrong-key') throw error
    this.#wake()
  }

  async #attempt(task: ArchiveTask, outer: AbortSignal): Promise<StoreError | undefined> {
    const { clock } = this.#run.env
    const work = `archive ${task}`
    const scope = new Scope(clock, { signal: outer }, work)
    const meter = new ProgressMeter()
    let count: WorkCount | undefined
    let saving: Promise<unknown> | undefined
    // It repeats without news too, so that the time left of a stalled task becomes unknown.
    const report = (): void => {
      timer = clock.after(progressMs, report)
      if (count === undefined) return
      this.#update({ running: { ...this.#state.running, [task]: meter.measure(clock.monotonicMs(), count) } })
      saving ??= this.#save()
        .catch(() => undefined)
        .then(() => void (saving = undefined))
    }
    let timer = clock.after(progressMs, report)
    try {
      await this.#bodies[task]({
        state: () => this.#state,
        update: (change) => this.#update(change),
        onProgress: (next) => void (count = { ...next, work }),
        signal: scope.signal,
      })
      return undefined
    } catch (error) {
      return asStoreError(error, work)
    } finally {
      timer.cancel()
      scope.abort(new StoreError('CANCELLED', 'the task has ended'))
      scope.close()
    }
  }

  #update(change: ArchiveState): void {
    this.#state = { ...this.#state, ...change }
  }

  #wake(): void {
    for (const sleeper of this.#sleepers) sleeper.abort(new StoreError('CANCELLED', 'a task may be due'))
  }

  async #nowMs(signal: AbortSignal): Promise<number> {
    return (await this.#run.store.admin.clockStatus({ signal })).timeMs
  }

  /** The empty flows clear the error of an earlier run. */
  async #save(): Promise<void> {
    await this.#run.save({ state: JSON.stringify(this.#state), flows: [] })
  }
}
