/** The public types of `takeOver(store)` (docs/operating/takeover.md). */

import type { Credentials } from '../../model/access/security.ts'
import type { CallLimits } from '../../sdk/api/call-limits.ts'

export interface TakeoverOptions extends CallLimits {
  /** Only lists the steps. */
  readonly dryRun?: boolean | undefined
  /** Goes on although the archive shows that another cluster still runs. */
  readonly force?: boolean | undefined
  /** A key of an archive's store. It is tried before the keys that the cluster knows. */
  readonly credentials?: Credentials | undefined
  readonly onWarning?: ((message: string) => void) | undefined
}

export interface TakeoverStep {
  readonly subject: 'alerts' | 'address' | 'archive' | 'replication' | 'webhook' | 'migration' | 'clock' | 'deletes'
  /** Of the archive or the job. Otherwise empty. */
  readonly name: string
  /** `left`: the step failed or could lose data. The other steps do not depend on it. */
  readonly state: 'planned' | 'done' | 'left'
  /** What the step does, or why it is left and what to do. */
  readonly text: string
}

export interface TakeoverReport {
  /** Empty if nothing is suspended. */
  readonly steps: readonly TakeoverStep[]
}
