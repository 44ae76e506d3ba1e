/** What the leader's status and log say about stale metadata. */

import { formatDate } from '../../../core/auth/dates.ts'
import { type HealthFinding, withAdvice } from '../../../model/health-codes.ts'
import { adviceOnEvidence, type HistoryEvidence, showEvidence } from '../../../model/history/evidence.ts'

export function describeEvidence(evidence: HistoryEvidence): string {
  return showEvidence(evidence, (timeMs) => formatDate(timeMs).slice(0, 19).replace('T', ' '))
}

export function staleFinding(evidence: readonly HistoryEvidence[], lastWriteMs: number): HealthFinding {
  const first = evidence.slice(0, 1).map(describeEvidence).join('')
  const more = evidence.length > 1 ? ` (1 of ${evidence.length} findings)` : ''
  const next = `${adviceOnEvidence(evidence, lastWriteMs)}; see "holdfast deletes status"`
  return { code: 'DELETES_HELD', severity: 'warning', ...withAdvice(`deletes are held because ${first}${more}`, next) }
}
