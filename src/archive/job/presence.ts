/** An archiver runs the jobs of a directory only while it sees that directory. */

import { getSpecOf } from '../../model/archive/get.ts'
import { isDirectory } from '../../model/archive/place.ts'
import { archiveJobName } from '../../model/archive/spec.ts'
import { partialSpecOf } from '../../model/archive/suspended.ts'
import type { Job } from '../../model/replication/jobs.ts'
import type { Directories } from '../../ports/archive/directory.ts'
import { absenceOf, absenceOnMedium } from '../../replication/archive/directory/marker.ts'
import type { JobRunner } from '../../replication/jobs/types.ts'
import { withSignal } from '../../sdk/call/scope.ts'

/**
 * Resolves to why this machine does not see the directory of an archive's job. Undefined if it does, and for a bucket.
 * After a failure or an absence, `isDoubted` makes it distrust the page cache.
 */
export async function absenceOfJob(
  directories: Directories | undefined,
  job: Job,
  signal: AbortSignal,
  isDoubted = false,
): Promise<string | undefined> {
  const { place } = partialSpecOf(job)
  if (!place || !isDirectory(place)) return undefined
  if (directories === undefined) return 'this archiver cannot use a directory'
  const cause = await withSignal(absenceOf(directories, place), signal)
  return cause ?? (isDoubted ? absenceOnMedium(directories, place, signal) : undefined)
}

/** The runner itself reports a job that names no archive. */
export function whereArchiveIs(directories: Directories, get: JobRunner): JobRunner {
  const obstacle: JobRunner['obstacle'] = async ({ store, job, signal }) => {
    const archiveOf = async (): Promise<Job> => store.admin.jobs.get(archiveJobName(getSpecOf(job).archive), { signal })
    const archive = await archiveOf().catch(() => undefined)
    return archive && absenceOfJob(directories, archive, signal)
  }
  return Object.assign(get, { obstacle })
}
