/** The archiver's disposable files: one folder for each job. */

import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Job } from '../../model/replication/jobs.ts'

export const scratchFolderName = 'archive-scratch'
export const rehearsalPrefix = 'archive-rehearsal-'

export function jobFolder({ number }: Pick<Job, 'number'>): string {
  return `archive-job-${number}`
}

/** Removes the folders of the jobs that a list no longer has. A failure only costs space, until the next call. */
export async function removeOldFolders(directory: string, jobs: readonly Job[], revision: number): Promise<void> {
  const wanted = new Set(jobs.map(jobFolder))
  for (const name of await readdir(directory).catch(() => [])) {
    // A job with a higher number is newer than the list.
    const isOld = Number(/^archive-job-(\d+)$/.exec(name)?.[1]) <= revision && !wanted.has(name)
    if (isOld) await rm(join(directory, name), { recursive: true, force: true }).catch(() => undefined)
  }
}

/** Call it only while no rehearsal runs in `directory`. */
export async function removeRehearsals(directory: string, prefix: string = rehearsalPrefix): Promise<void> {
  for (const name of await readdir(directory).catch(() => [])) {
    if (name.startsWith(prefix))
      await rm(join(directory, name), { recursive: true, force: true }).catch(() => undefined)
  }
}
