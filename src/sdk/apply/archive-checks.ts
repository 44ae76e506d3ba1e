/** The checks of archives that `store.apply` needs. They come from outside, because the SDK has no S3 client. */

import type { ArchiveAccess, BucketAccess } from '../../model/archive/place.ts'
import type { Job } from '../../model/replication/jobs.ts'

export interface CheckOptions {
  /** False: only the checks that write nothing into a store or a directory. */
  readonly mayWrite: boolean
  readonly signal: AbortSignal
  readonly onWarning: (message: string) => void
}

export interface NewArchiveTest {
  readonly name: string
  readonly access: ArchiveAccess
  readonly lockMs: number
  readonly sharedFilesystem: boolean
}

/** Each rejects as the command of `holdfast archive` would. */
export interface ArchiveChecks {
  /** Resolves to the access, with the id of a directory that has a marker. */
  testNew(archive: NewArchiveTest, options: CheckOptions): Promise<ArchiveAccess>
  testStore(access: BucketAccess, lockMs: number, options: CheckOptions): Promise<void>
  checkExcluded(buckets: readonly string[], options: CheckOptions): Promise<void>
  checkRemoval(job: Job, options: CheckOptions): Promise<void>
}
