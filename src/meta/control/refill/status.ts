/** What `status` and `fsck` say about refills. */

import { readJob, readJobTable } from '../../../core/meta/jobs/read.ts'
import { refillTotalsKey, refillTotalsRecord } from '../../../core/meta/refill/schema.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import { restoringText } from '../../../model/lost.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { LongWork } from '../work/long-work.ts'

export function awaitedChunks({ points }: LeaderContext): number {
  return points.records.get(refillTotalsKey, refillTotalsRecord)?.chunks ?? 0
}

export function hasArchive({ points: { records } }: LeaderContext): boolean {
  return readJobTable(records).jobs.some(({ number }) => readJob(records, number)?.settings.of === 'archive')
}

/** `obstacle`: why the restore cannot finish. Empty if it can. */
export function restoringCodes(chunks: number, longWork: LongWork, obstacle: string): HealthFinding[] {
  if (chunks === 0) return []
  const { done = 0, total, secondsLeft } = longWork.measure().find(({ work }) => work === 'restore') ?? {}
  const share = total ? `; ${Math.floor((100 * done) / total)} % done` : ''
  const left = secondsLeft ? `, about ${Math.ceil(secondsLeft / 60)} min left` : '; see "holdfast archive status"'
  const outlook = obstacle === '' ? left : `; the restore cannot finish, because ${obstacle}`
  return [{ code: 'CHUNKS_RESTORING', severity: 'warning', summary: `${restoringText(chunks)}${share}${outlook}` }]
}
