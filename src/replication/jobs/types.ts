/** What the replicator gives to the code that runs one job. */

import type { Credentials } from '../../model/access/security.ts'
import type { Env } from '../../ports/env.ts'
import type { Job, JobSave } from '../../sdk/api/replication/job-types.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { WanLink } from '../../sdk/wan/wan-link.ts'

export type JobEnv = Pick<Env, 'clock' | 'entropy' | 'log' | 'metrics' | 'tasks'>

export interface JobRun {
  readonly env: JobEnv
  /** The cluster that stores the job. */
  readonly store: Store
  /** The job as it was when this run got its lease. */
  readonly job: Job
  readonly secret: string | undefined
  readonly generation: number
  /** Aborts when the lease is lost, an operator changes or removes the job, or the replicator stops. */
  readonly signal: AbortSignal
  /** Saves run one at a time, in the order of the calls. */
  save(save: JobSave): Promise<Job>
}

/** A job for which this replicator has no lease yet. */
export interface JobOffer extends Pick<JobRun, 'store' | 'job' | 'signal'> {
  readonly holder: string
}

/**
 * Runs until the signal aborts. The replicator renews the lease meanwhile, and does not run a paused job. After a return or an
 * error it starts a new run with a new generation: at once after a return, and with backoff after an error. It stores the
 * error in the job's flows, where the runner's next save of `flows` clears it.
 */
export interface JobRunner {
  (run: JobRun): Promise<void>
  /** True for a change of the job that the run notices by itself. It does not abort the signal. */
  readonly follows?: (before: Job, after: Job) => boolean
  /** Asked before each run. While it gives a reason, the replicator leaves the job to the others. */
  readonly obstacle?: (offer: JobOffer) => Promise<string | undefined>
}

/** How to reach the other cluster of a replication rule. It is the job's secret, as JSON. */
export interface Remote {
  readonly meta: readonly string[]
  /** PEM text, so that a replicator needs no file. */
  readonly ca?: string | undefined
  readonly credentials?: Credentials | undefined
}

export type OpenRemote = (remote: Remote, wan: WanLink) => Promise<Store>

/** Opens a further client of the cluster that stores the job. The job's lease must not wait for a rule's rate. */
export type OpenLocal = (wan: WanLink) => Store
