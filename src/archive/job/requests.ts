/** Tells an operator's requests from other changes of an archive, so that `archive run` interrupts no work. */

import { type ArchiveSpec, archiveTasks, parsedObject } from '../../model/archive/spec.ts'
import type { Job } from '../../model/replication/jobs.ts'

function partsOf({ spec, revision, paused }: Job): string {
  const { requests, ...settings } = (parsedObject(spec) ?? {}) as Partial<ArchiveSpec>
  // Each request raises the revision by one. A new key shows only as a further rise.
  const otherChanges = archiveTasks.reduce((rest, task) => rest - (requests?.[task] ?? 0), revision)
  return JSON.stringify([settings, paused, otherChanges])
}

export function onlyAddsRequests(before: Job, after: Job): boolean {
  return partsOf(before) === partsOf(after)
}
