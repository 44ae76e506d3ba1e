/** The archives of the original. The job through which a restored cluster reads remembers them until the takeover. */

import type { Job } from '../replication/jobs.ts'
import { type ArchiveSpec, parsedObject, type Suspended } from './spec.ts'

type KnownJob = Pick<Job, 'kind' | 'spec'>

/** An unreadable spec counts as empty. */
export function partialSpecOf({ kind, spec }: KnownJob): Partial<ArchiveSpec> {
  return (kind === 'archive' && parsedObject(spec)) || {}
}

/** The job of the archive from which the cluster was restored. */
export function sourceJobOf<Known extends KnownJob>(jobs: readonly Known[]): Known | undefined {
  return jobs.find((job) => partialSpecOf(job).restoredPoint !== undefined)
}

export function suspendedOf(jobs: readonly KnownJob[]): Suspended | undefined {
  const source = sourceJobOf(jobs)
  const found = source && partialSpecOf(source).suspended
  return Array.isArray(found?.archives) ? found : undefined
}

/** True if the cluster writes fewer archives than the original did. A new archive makes up for one of the original. */
export function lacksArchives(jobs: readonly KnownJob[]): boolean {
  const original = suspendedOf(jobs)?.archives.filter((archive) => archive?.settings?.readOnly === false) ?? []
  return jobs.filter((job) => partialSpecOf(job).readOnly === false).length < original.length
}
