/** What the jobs of the archiver need from its process. */

import type { ArchiveLocation } from '../../model/archive/location.ts'
import type { ArchivePlace } from '../../model/archive/place.ts'
import type { ArchiveAccess } from '../../model/archive/spec.ts'
import type { RehearsalReport, ServerOptions } from '../../model/archive/state.ts'
import type { Job } from '../../model/replication/jobs.ts'
import type { WorkCount } from '../../model/tasks/progress.ts'
import type { Directories } from '../../ports/archive/directory.ts'
import type { ArchiveFiles } from '../../ports/archive/files.ts'
import type { Scratch } from '../../ports/archive/scratch.ts'
import type { Archive, ArchiveEnv, ListedPoint } from '../types.ts'

export interface RehearsalRequest {
  /** Opened without a cache, so that all is read from the store. */
  readonly archive: Archive
  readonly access: ArchiveAccess
  /** The newest one. Pruning keeps it meanwhile. */
  readonly point: ListedPoint
  /** From the last report. Empty at first. */
  readonly cursor: string
  /** Saves the cursor early, for a rehearsal that is interrupted. */
  readonly onCursor: (cursor: string) => void
  /** Bytes for each second. 0: no limit. */
  readonly rate: number
  /** Of the packs that are due. The next rehearsal continues with the others. */
  readonly readBytesMax: number
  readonly onProgress: (count: Omit<WorkCount, 'work'>) => void
  readonly signal: AbortSignal
}

/** A rejection counts as a failed rehearsal, with its message as the cause. */
export type Rehearse = (request: RehearsalRequest) => Promise<RehearsalReport>

/** Undefined if the directory is absent. What it opens is closed when the signal aborts. */
export type Locate = (
  place: ArchivePlace,
  cluster: { readonly addresses: readonly string[]; readonly diskPaths: readonly string[] },
  signal: AbortSignal,
) => Promise<ArchiveLocation | undefined>

export interface ArchiverPorts {
  readonly env: ArchiveEnv
  /** Read for each task, because a rotation changes them. */
  masterKeys(): Promise<readonly Uint8Array[]>
  /** The connection closes when the signal aborts. */
  openFiles(access: ArchiveAccess, signal: AbortSignal): ArchiveFiles
  /** Without it, the archives in directories are left to other archivers. */
  readonly directories?: Directories | undefined
  /** Without it, the status does not say whether an archive shares a drive with the cluster. */
  readonly locate?: Locate | undefined
  /** A folder of its own for each job and use. It is removed after the job. */
  scratch(job: Pick<Job, 'number'>, use: 'cache' | 'work'): Scratch
  /** Those of this machine's `holdfast server`, if it has one. */
  readonly serverOptions?: (() => Promise<ServerOptions['options'] | undefined>) | undefined
  /** How long pruning keeps an unused file. Default a day. */
  readonly pruneGraceMs?: number | undefined
  /** Without it, each rehearsal is reported as skipped. */
  readonly rehearse?: Rehearse | undefined
}
