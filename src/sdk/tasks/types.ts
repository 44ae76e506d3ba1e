/** The background tasks of the cluster's processes (docs/operating/tasks.md). */

import type { CallLimits } from '../api/call-limits.ts'

export interface BackgroundTask {
  /** The kind of process: `meta`, `storage`, `gateway`, `nbd`, `replicator` or `server`. */
  readonly kind: string
  readonly process: string
  /** Empty if it is unknown. */
  readonly machine: string
  readonly name: string
  /** The disk, job or volume, if the process has the task several times. */
  readonly instance: string | null
  /** `idle`, `ok`, `running`, `waiting`, `retrying`, `failing`, `stalled` or `stopped`. */
  readonly state: string
  /** The health code that explains why the task waits, fails or stalls. */
  readonly coveredBy: string | null
  /** Since the process started. The tasks of the leader count from its election. */
  readonly successes: number
  readonly failures: number
  /** Ages do not depend on any wall clock. */
  readonly lastSuccessAgeMs: number | null
  readonly lastErrorAgeMs: number | null
  readonly lastError: string | null
  /** How long ago the process has reported this. */
  readonly reportAgeMs: number
}

export interface TaskAdmin {
  /** Sorted by process and name. A new leader knows all processes after about 30 s. */
  tasks(options?: CallLimits): Promise<BackgroundTask[]>
}
