/** The types of `store.admin.jobs`, which the replicator and the commands for replication and webhooks use. */

import type {
  FlowProgress,
  Job,
  JobLag,
  JobName,
  JobNote,
  NoteKind,
  NoteName,
} from '../../../model/replication/jobs.ts'
import type { CallLimits } from '../call-limits.ts'

export type * from '../../../model/replication/jobs.ts'

export interface NewJob extends Pick<Job, 'kind' | 'name' | 'bucket' | 'target' | 'spec' | 'state' | 'flows'> {
  /** Stored encrypted under the master key. Only `acquire` and `secret` return it. */
  readonly secret?: string | undefined
}

export interface JobChange {
  /** CONDITION_FAILED if the job has another revision. */
  readonly ifRevision?: number | undefined
  readonly spec?: string | undefined
  readonly paused?: boolean | undefined
  readonly secret?: string | undefined
  /** Needs cluster version 7. */
  readonly target?: string | undefined
  /** Removes all notes of this kind. */
  readonly clearNotes?: NoteKind | undefined
}

export interface JobLease {
  readonly job: Job
  /** Rises with each grant, also across a recovery of the cluster. */
  readonly generation: number
  readonly secret?: string | undefined
}

/** Applied in one entry. Removals come first. */
export interface JobSave {
  readonly state?: string | undefined
  readonly flows?: readonly FlowProgress[] | undefined
  /** A note replaces one with the same name. Notes beyond the limit are counted as dropped. */
  readonly addNotes?: readonly JobNote[] | undefined
  readonly removeNotes?: readonly NoteName[] | undefined
}

export interface JobsAdmin {
  /** ALREADY_EXISTS if the name is taken. */
  create(job: NewJob, options?: CallLimits): Promise<Job>
  get(name: JobName, options?: CallLimits): Promise<Job>
  /**
   * Empty below cluster version 3. With `waitMs`, at most 10 minutes, it waits while the revision is `after` (default 0: the
   * cluster never had a job). The revision changes when a job is created, changed by an operator or removed. The wait
   * sends nothing, so by itself it does not notice a leader that hangs.
   */
  list(options?: CallLimits & { readonly waitMs?: number; readonly after?: number }): Promise<JobList>
  change(name: JobName, change: JobChange, options?: CallLimits): Promise<Job>
  remove(name: JobName, options?: CallLimits): Promise<void>
  /** For administrators only. It lets a command reach a rule's remote cluster without taking the lease. */
  secret(name: JobName, options?: CallLimits): Promise<string | undefined>
  lag(options?: CallLimits): Promise<JobLag[]>
  /** In byte order of their keys. */
  notes(name: JobName, kind: NoteKind, options?: CallLimits): AsyncGenerator<JobNote, void, void>
  /** Undefined while another holder's lease is in force. The same holder gets a new generation. */
  acquire(name: JobName, holder: string, options?: CallLimits): Promise<JobLease | undefined>
  /** Also renews the lease. FENCED if the job has another generation, and NOT_FOUND if it was removed. */
  save(lease: JobLease, save: JobSave, options?: CallLimits): Promise<Job>
  release(lease: JobLease, options?: CallLimits): Promise<void>
}

export interface JobList {
  readonly jobs: readonly Job[]
  /** Pass it as `after` to wait for the next change. */
  readonly revision: number
}
