/** What the archiver saves in the job of an archive. Times are cluster time. Monitors read it, so it names no object. */

import type { ErrorCode } from '../errors.ts'
import type { Job, NoteKind } from '../replication/jobs.ts'
import type { WorkProgress } from '../tasks/progress.ts'
import type { ArchiveLocation } from './location.ts'
import type { PointSummary } from './points.ts'
import { type ArchiveTask, parsedObject } from './spec.ts'

export interface ArchivePoint extends Omit<PointSummary, 'image' | 'state'> {
  /** `damaged`: the store has lost a file that the point needs. */
  readonly state: PointSummary['state'] | 'damaged'
  readonly timeMs: number
  /** By the store's clock. */
  readonly storedMs: number
  readonly clusterId: string
  readonly masterKeyCheck: string
  readonly objects: number
  readonly bytes: number
  /** The versions that lack a chunk. */
  readonly affectedObjects: number
}

export interface DamagedPoints {
  readonly count: number
  /** The first and the last sequence number of each series. */
  readonly ranges: readonly (readonly [number, number])[]
}

export interface RehearsalReport {
  readonly outcome: 'passed' | 'failed' | 'skipped'
  /** Why it failed or was skipped, and what to do. It names no object. Empty if it passed. */
  readonly cause: string
  /** The id of the point. */
  readonly point: string
  readonly readBytes: number
  /** Of the point's bytes, from 0 to 1. */
  readonly shareRead: number
  readonly tookMs: number
  /** The estimated time of a full restore. Null if it was not measured. */
  readonly fullRestoreMs: number | null
  /** The damaged or missing files. The next point sends their content again. */
  readonly damagedFiles: readonly string[]
  /** Where the next rehearsal continues to read. At most 1 KiB. */
  readonly cursor: string
}

export interface Rehearsal extends Omit<RehearsalReport, 'damagedFiles' | 'cursor'> {
  readonly timeMs: number
  readonly damagedFiles: number
  readonly pointBytes: number
  /** The points of the archive that lack a file. Older ones do not fail a rehearsal. */
  readonly damagedPoints?: number | undefined
}

/** The last run of a task that has ended. */
export interface TaskRun {
  /** The task's request number at the start of the run. */
  readonly request: number
  readonly startedMs: number
  readonly endedMs: number
  /** `count`: the failures in a row. */
  readonly failure?: { readonly code: ErrorCode; readonly message: string; readonly count: number } | undefined
  /** Every run since this request has failed. */
  readonly isUnanswered?: true | undefined
}

/** The reading of all files of a directory, in the order of their names. */
export interface ScrubPass {
  readonly startedMs: number
  /** The last file that was read. Empty at the start. */
  readonly cursor: string
  /** Absent until the last file was read. */
  readonly endedMs?: number | undefined
}

/** The options on which clients depend, of the server that has made the last point. A restore reads them from the point. */
export interface ServerOptions {
  readonly savedMs: number
  readonly options: Readonly<Record<string, string | number | readonly string[]>>
}

export interface ArchiveState {
  readonly server?: ServerOptions | undefined
  readonly runs?: Readonly<Partial<Record<ArchiveTask, TaskRun>>>
  readonly running?: Readonly<Partial<Record<ArchiveTask, WorkProgress | undefined>>>
  /** Complete or partial. */
  readonly newest?: ArchivePoint | undefined
  readonly newestComplete?: ArchivePoint | undefined
  /** When this job first saw a point. The first rehearsal is due from then. */
  readonly firstPointMs?: number | undefined
  /** The time of the first point after the last rotation of the master key. */
  readonly keyChangedMs?: number | undefined
  /** The points that are damaged, or need another master key. */
  readonly unreadablePoints?: number
  /** How long the last two points took to read the metadata. */
  readonly scanMs?: number
  readonly earlierScanMs?: number | undefined
  /** When the store was last found to have lost a file, and a whole point. */
  readonly damagedMs?: number
  readonly vanishedMs?: number
  /** As of the last pruning or rehearsal. */
  readonly damagedPoints?: DamagedPoints
  /** The last packs in which a read has found damage, while a point needs them. */
  readonly damagedPacks?: readonly string[]
  /** Pruning may have removed points since the last listing. */
  readonly hasPruned?: boolean
  readonly rehearsal?: Rehearsal
  /** The last rehearsal that passed. */
  readonly proven?: Rehearsal | undefined
  readonly rehearsalCursor?: string
  /** When the last rehearsal began to read, even if it was interrupted. */
  readonly rehearsalStartMs?: number
  readonly scrub?: ScrubPass
  /** The last pass that has ended. */
  readonly scrubbed?: { readonly startedMs: number; readonly endedMs: number }
  /** As of the last listing or point. */
  readonly location?: ArchiveLocation
  /** Why the last holder has given up the job: it no longer saw the directory. */
  readonly absence?: string | undefined
  /** A disk that may be away is back, and has not got its point yet. */
  readonly hasReturned?: true | undefined
}

/** The lists that outgrow the state are kept in the job's three sets of notes. */
export const archiveNotes = {
  damagedFiles: 'parked',
  affectedObjects: 'conflict',
  points: 'stranded',
} as const satisfies Record<string, NoteKind>

/** The store has the truth, so an unreadable state starts again empty. */
export function archiveStateOf({ state }: Pick<Job, 'state'>): ArchiveState {
  return parsedObject(state) ?? {}
}
