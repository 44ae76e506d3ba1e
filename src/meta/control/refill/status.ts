/** What `status` and `fsck` say about refills. */

import { readJob, readJobTable } from '../../../core/meta/jobs/read.ts'
import { refillTotalsKey, refillTotalsRecord } from '../../../core/meta/refill/schema.ts'
import { type FindingText, type HealthFinding, prefixed, withAdvice } from '../../../model/health-codes.ts'
import { restoringText } from '../../../model/lost.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { LongWork } from '../work/long-work.ts'

export function awaitedChunks({ points }: LeaderContext): number {
  return points.records.get(refillTotalsKey, refillTotalsRecord)?.chunks ?? 0
}

export function hasArchive({ points: { records } }: LeaderContext): boolean {
  return readJobTable(records).jobs.some(({ number }) => readJob(records, number)?.settings.of === 'archive')
}

/** `obstacle`: why the restore cannot finish. Undefined if it can. */
export function restoringCodes(chunks: number, longWork: LongWork, obstacle: FindingText | undefined): HealthFinding[] {
  if (chunks === 0) return []
  const { done = 0, total, secondsLeft } = longWork.measure().find(({ work }) => work === 'restore') ?? {}
  const share = total ? `; ${Math.floor((100 * done) / total)} % done` : ''
  const progress = `${restoringText(chunks)}${share}`
  const found = (text: FindingText): HealthFinding[] => [{ code: 'CHUNKS_RESTORING', severity: 'warning', ...text }]
  if (obstacle !== undefined) return found(prefixed(`${progress}; the restore cannot finish, because `, obstacle))
  if (secondsLeft) return found({ summary: `${progress}, about ${Math.ceil(secondsLeft / 60)} min left` })
  return found(withAdvice(progress, 'see "holdfast archive status"', '; '))
}
