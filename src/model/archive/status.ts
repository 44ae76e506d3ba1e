/** The status of an archive. The leader computes it, so the ages grow while no archiver reports. */

import type { WorkProgress } from '../tasks/progress.ts'
import type { ArchiveLocation } from './location.ts'
import type { ArchiveSettings, ArchiveTask } from './spec.ts'
import type { ArchivePoint, Rehearsal } from './state.ts'

export type Aged<T> = T & { readonly ageMs: number }

export interface DirectoryStatus {
  /** That of its marker file. Null for a read-only copy without one. */
  readonly id: string | null
  /** `idle`: no task runs or is due, so it can be unmounted. `absent`: no archiver sees it. */
  readonly state: 'busy' | 'idle' | 'absent'
  /** The archiver that has it. With `holdfast server`, that is the id of its machine's meta node. */
  readonly archiver: string | null
  /** Why it is absent, or empty. */
  readonly cause: string
}

/** How often all data of an archive is read back. */
export interface FullRead {
  /** By calculation, for the size of the newest point. */
  readonly everyMs: number
  /** Only for a directory that is scrubbed. Otherwise the rehearsals read the data. */
  readonly scrub?: {
    /** Of the current pass, from 0 to 1. */
    readonly share: number
    /** The last whole pass: the time since its end, and its length. */
    readonly last: { readonly ageMs: number; readonly tookMs: number } | null
    readonly late: boolean
  }
}

export interface ArchiveStatus {
  readonly name: string
  /** URL/BUCKET[/PREFIX], or the path of a directory. */
  readonly target: string
  /** Only for an archive in a directory. */
  readonly directory?: DirectoryStatus
  /** Absent until an archiver has looked, and for a read-only archive. */
  readonly location?: ArchiveLocation
  /** Absent without a point, for a read-only archive, and from an older leader. */
  readonly fullRead?: FullRead
  readonly readOnly: boolean
  /** `waiting`: no archiver has the job. */
  readonly state: 'active' | 'paused' | 'waiting'
  /** `everyMs` is the interval in force. */
  readonly settings: ArchiveSettings
  /** The newest complete point. */
  readonly point: Aged<ArchivePoint> | null
  /** The newest point, if it is partial. */
  readonly partial: Aged<ArchivePoint> | null
  readonly late: boolean
  /** What the store was found to have lost in the last day. */
  readonly lost: 'points' | 'files' | null
  /** The points have needed another master key for less than a day. */
  readonly keyChanged: boolean
  /** The last one, whatever its outcome. */
  readonly rehearsal: Aged<Rehearsal> | null
  /** The last rehearsal that passed. */
  readonly proven: Aged<Rehearsal> | null
  readonly rehearsalOverdue: boolean
  /** At the rate of `proven`, for the size of the newest point. */
  readonly fullRestoreMs: number | null
  /** Those whose content the next point sends again. */
  readonly damagedFiles: number
  /** The points that need a file which the store has lost. Absent from an older leader. */
  readonly damagedPoints?: number
  readonly running: readonly WorkProgress[]
  /** `job`: no task can run. `count`: the failures in a row. */
  readonly failures: readonly { readonly task: ArchiveTask | 'job'; readonly message: string; readonly count: number }[]
}
