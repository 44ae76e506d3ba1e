/** Describes the leader's unfinished checks, for `status`, the metrics and `chunk why`. */

import type { HealthFinding } from '../../../model/health-codes.ts'
import { shortList } from '../../../model/short-list.ts'
import type { DiskCheck } from '../nodes/views.ts'
import type { DiskChecks } from '../reconcile/disk-checks.ts'

export const checkingSummary = 'being checked after a restart: repair waits for the disks to report'

const activities: Readonly<Record<DiskCheck['phase'], string>> = {
  stopped: 'to start again after a clean shutdown (some chunks cannot be read until then)',
  starting: 'to start',
  opening: 'to open disks',
  reporting: 'to report replicas',
}

/** An upper bound, because an exact count would read every chunk. `others`: the chunks that are neither queued nor lost. */
export function checkingChunks({ disks }: DiskChecks, others: number): number {
  const replicas = disks.reduce((sum, { heard, chunks }) => sum + (heard && chunks > 0 ? chunks : others), 0)
  return Math.max(0, Math.min(others, replicas))
}

/** The finding stands for as long as the other findings may be incomplete. */
export function checkingCodes(
  { disks, unheard, isCounting }: DiskChecks,
  checking: number,
  total: number,
): HealthFinding[] {
  const waits = Object.entries(activities).flatMap(([phase, activity]) => {
    const nodes = new Set(disks.flatMap(({ check, record }) => (check?.phase === phase ? record.node : [])))
    return nodes.size === 0 ? [] : `storage ${shortList([...nodes].sort())} ${activity}`
  })
  if (unheard.length > 0) waits.push(`storage ${shortList(unheard.map(({ id }) => id).sort())} to connect`)
  if (waits.length === 0 && !(isCounting && total > 0)) return []
  const what = checking > 0 ? `up to ${checking} chunk${checking === 1 ? '' : 's'}` : 'the replicas'
  const why = waits.length > 0 ? `: waiting for ${waits.join(', and for ')}` : ' after a restart or an election'
  return [{ code: 'CHUNKS_CHECKING', severity: 'warning', summary: `the leader is checking ${what}${why}` }]
}
