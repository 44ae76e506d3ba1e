/**
 * A lease that this replicator holds. It sends the saves of one run in order, and renews itself between them.
 *
 * Invariant: `signal` aborts before the cluster can give the job to another holder, unless this process is paused. The
 * lease is counted from the moment at which a call was sent, and the cluster counts it from a later one.
 */

import { Mutex } from '../../base/async/mutex.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { jobLimits } from '../../model/replication/jobs.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Job, JobLease, JobSave, JobsAdmin } from '../../sdk/api/replication/job-types.ts'
import { throwIfAborted } from '../../sdk/call/scope.ts'

/** The margin covers late timers and clocks that run at different rates. */
const trustedMs = jobLimits.leaseMs * 0.9
const renewMs = jobLimits.leaseMs / 4
const retryMs = 250

export class HeldLease {
  readonly grant: JobLease
  readonly #clock: Clock
  readonly #jobs: Pick<JobsAdmin, 'save'>
  readonly #lost = new AbortController()
  readonly #saving = new Mutex()
  #lapse: Timer | undefined
  #renewal: Timer | undefined
  /** Called when a reply shows that the job has another revision. */
  onChanged: (job: Job) => void = () => undefined
  onSaved: (job: Job) => void = () => undefined

  /** `askedMs` is the monotonic time at which the grant was asked for. */
  constructor(clock: Clock, jobs: Pick<JobsAdmin, 'save'>, grant: JobLease, askedMs: number) {
    this.#clock = clock
    this.#jobs = jobs
    this.grant = grant
    this.#extend(askedMs)
  }

  /** Aborts when the lease is lost or may have lapsed, and at `close`. */
  get signal(): AbortSignal {
    return this.#lost.signal
  }

  save(save: JobSave): Promise<Job> {
    return this.#saving.run(async () => {
      const { signal } = this
      throwIfAborted(signal)
      const askedMs = this.#clock.monotonicMs()
      const job = await this.#jobs.save(this.grant, save, { signal }).catch((thrown: unknown) => {
        const error = asStoreError(thrown, 'save the job')
        if (error.code === 'FENCED' || error.code === 'NOT_FOUND') this.#end(error)
        throw error
      })
      this.#extend(askedMs)
      this.onSaved(job)
      if (job.revision !== this.grant.job.revision) this.onChanged(job)
      return job
    })
  }

  /** Stops the renewals, and refuses further saves. */
  close(): void {
    this.#end(new StoreError('CANCELLED', 'the run has ended'))
  }

  #end(reason: StoreError): void {
    this.#lapse?.cancel()
    this.#renewal?.cancel()
    this.#lost.abort(reason)
  }

  #extend(askedMs: number): void {
    if (this.signal.aborted) return
    const agedMs = this.#clock.monotonicMs() - askedMs
    this.#lapse?.cancel()
    this.#lapse = this.#clock.after(Math.max(0, trustedMs - agedMs), () =>
      this.#end(new StoreError('FENCED', 'the lease of the job was not renewed in time')),
    )
    this.#renewAfter(Math.max(0, renewMs - agedMs))
  }

  #renewAfter(delayMs: number): void {
    this.#renewal?.cancel()
    if (this.signal.aborted) return
    this.#renewal = this.#clock.after(delayMs, () => {
      this.save({}).catch(() => this.#renewAfter(retryMs))
    })
  }
}
