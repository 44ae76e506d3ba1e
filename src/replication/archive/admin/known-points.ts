/** Reads the points that the archiver has last reported. It needs no access to the archive's store. */

import { withDamage } from '../../../core/archive/damage.ts'
import { archiveNotes, type ArchivePoint, type ArchiveState } from '../../../model/archive/state.ts'
import type { Job } from '../../../model/replication/jobs.ts'
import type { CallLimits, Store } from '../../../sdk/api/types.ts'

/** Oldest first. */
export async function knownPoints(
  store: Store,
  job: Job,
  state: ArchiveState,
  limits: CallLimits,
): Promise<ArchivePoint[]> {
  const points: ArchivePoint[] = []
  for await (const { data } of store.admin.jobs.notes(job, archiveNotes.points, limits))
    points.push(withDamage(JSON.parse(data) as ArchivePoint, state.damagedPoints))
  return points.sort((a, b) => a.sequence - b.sequence)
}
