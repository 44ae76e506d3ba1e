/** The public types of `archivesOf(store)` (docs/operating/archive.md). */

import type { Credentials } from '../../../model/access/security.ts'
import type { AffectedObject } from '../../../model/archive/points.ts'
import type { BucketAccess } from '../../../model/archive/place.ts'
import type { ArchiveSettings } from '../../../model/archive/spec.ts'
import type { ArchivePoint, Rehearsal } from '../../../model/archive/state.ts'
import type { ArchiveStatus, DirectoryStatus } from '../../../model/archive/status.ts'
import type { WorkProgress } from '../../../model/tasks/progress.ts'
import type { CallLimits } from '../../../sdk/api/call-limits.ts'

export type { AffectedObject, ArchivePoint, ArchiveSettings, ArchiveStatus, DirectoryStatus, Rehearsal }

/** The address and the key of an archive in an S3 store. */
export type ArchiveAccess = BucketAccess

export interface ArchiveOptions extends CallLimits {
  /** Default: `main`, or else the only archive. */
  readonly name?: string | undefined
  readonly onWarning?: ((message: string) => void) | undefined
}

export interface ArchiveRunOptions extends ArchiveOptions {
  /** Waits for a run that begins after the call, and rejects with its failure. Otherwise the result is null. */
  readonly wait?: boolean | undefined
  readonly onProgress?: ((progress: WorkProgress) => void) | undefined
}

export interface ArchivePruneOptions extends ArchiveRunOptions {
  /** Also gives up the point in progress, and frees what it has sent at once. The next point sends that again. */
  readonly unfinished?: boolean | undefined
}

export interface NewArchive extends ArchiveAccess, Partial<ArchiveSettings> {
  /** Attaches the archive of another cluster, whose master key this cluster must have. */
  readonly readOnly?: boolean
}

export interface NewDirectoryArchive extends Partial<ArchiveSettings>, Pick<NewArchive, 'readOnly'> {
  /** An absolute path on at least one machine with an archiver. */
  readonly place: { readonly path: string }
  /** Allows a directory on the root filesystem, or on one that also holds data of the cluster. */
  readonly sharedFilesystem?: boolean | undefined
}

export interface ArchiveChange extends Partial<ArchiveSettings> {
  readonly credentials?: Credentials | undefined
  /** PEM text. */
  readonly ca?: string | undefined
}

export interface ArchivePoints {
  /** Oldest first. */
  readonly points: readonly ArchivePoint[]
  /** The points that are damaged, or need another master key. */
  readonly unreadable: number
}

/** All but `status` need an administrator. */
export interface Archives {
  /** Tests the store first. CONDITION_FAILED until the master key is exported. */
  add(archive: NewArchive | NewDirectoryArchive, options?: ArchiveOptions): Promise<ArchiveStatus>
  /** Tests a new key, CA or lock first. */
  set(change: ArchiveChange, options?: ArchiveOptions): Promise<ArchiveStatus>
  /** The point may be partial. */
  run(options?: ArchiveRunOptions): Promise<ArchivePoint | null>
  rehearse(options?: ArchiveRunOptions): Promise<Rehearsal | null>
  prune(options?: ArchivePruneOptions): Promise<ArchiveStatus | null>
  /** Without a name, of all archives. */
  status(options?: ArchiveOptions): Promise<ArchiveStatus[]>
  /** As the archiver last listed them, which it does after each change and every hour. At most the newest 10,000. */
  points(options?: ArchiveOptions): Promise<ArchivePoints>
  /** The first of the objects that are incomplete in the newest point. */
  incomplete(options?: ArchiveOptions): Promise<AffectedObject[]>
  pause(options?: ArchiveOptions): Promise<ArchiveStatus>
  resume(options?: ArchiveOptions): Promise<ArchiveStatus>
  /** Changes nothing in the store. */
  remove(options?: ArchiveOptions): Promise<Pick<ArchiveStatus, 'name' | 'target'>>
}
