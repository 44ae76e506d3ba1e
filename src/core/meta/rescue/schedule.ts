/** Decides which member rehearses an export next, and what the results mean for the status. */

import type { HealthFinding } from '../../../model/health-codes.ts'
import type { RescueRun } from '../../../model/rescue/rescue.ts'
import { rehearsalEveryMs } from '../../../model/archive/traffic.ts'
import { showAge } from '../../../model/tasks/tasks.ts'
import { rehearsalGraceMs, rehearsalRetryMs } from '../../archive/schedule.ts'

const dayMs = 86_400_000

type RunFacts = Pick<RescueRun, 'machine' | 'outcome' | 'cause' | 'ageMs'> & { readonly failures: number }

export interface RescueFacts {
  /** The time since the cluster could first rehearse. */
  readonly ageMs: number
  readonly provenAgeMs: number | undefined
  /** The last run of each member. */
  readonly runs: readonly RunFacts[]
}

/** Negative while the next rehearsal is not due. */
function lateMs({ ageMs, provenAgeMs }: RescueFacts): number {
  return provenAgeMs === undefined ? ageMs - dayMs : provenAgeMs - rehearsalEveryMs
}

/** The member whose last rehearsal is oldest comes first, but after those whose failure is to be cleared. */
export function inTurn({ runs }: RescueFacts, members: readonly string[]): string[] {
  const runOf = (member: string): RunFacts | undefined => runs.find(({ machine }) => machine === member)
  const hasFailed = (member: string): number => Number(runOf(member)?.outcome === 'failed')
  const ageOf = (member: string): number => runOf(member)?.ageMs ?? Number.MAX_SAFE_INTEGER
  return members.toSorted().sort((a, b) => hasFailed(b) - hasFailed(a) || ageOf(b) - ageOf(a))
}

/** `members` are those that could begin now. A repair has the disks to itself, but delays no rehearsal by more than a day. */
export function dueMember(facts: RescueFacts, members: readonly string[], isRepairing: boolean): string | undefined {
  const delayMs = isRepairing ? dayMs : 0
  return inTurn(facts, members).find((member) => {
    const run = facts.runs.find(({ machine }) => machine === member)
    if (run !== undefined && run.failures > 0 && run.ageMs < rehearsalRetryMs(run.failures) + delayMs) return false
    return run?.outcome === 'failed' || lateMs(facts) >= delayMs
  })
}

/** The page of these codes is about the rehearsal of an archive. */
const page = 'rescue.md'

/** They are notices, because the running cluster has lost nothing. */
export function rescueNotices(facts: RescueFacts): HealthFinding[] {
  const { runs, provenAgeMs } = facts
  const of = (outcome: RunFacts['outcome'], code: HealthFinding['code'], what: string): HealthFinding[] => {
    const own = runs.filter((run) => run.outcome === outcome)
    const summary = own.map(({ machine, cause }) => `machine ${machine} ${what}: ${cause}`).join('; ')
    const subjects = own.map(({ machine }) => `export on ${machine}`)
    return own.length === 0 ? [] : [{ code, severity: 'notice', summary, page, subjects }]
  }
  // Another member stands in for one that lacks the room.
  const isUnproven = provenAgeMs === undefined || lateMs(facts) >= 0
  const notices = [
    ...of('failed', 'REHEARSAL_FAILED', 'could not export files from its own disks'),
    ...(isUnproven ? of('skipped', 'REHEARSAL_SKIPPED', 'could not rehearse an export') : []),
  ]
  if (notices.length > 0 || lateMs(facts) <= rehearsalGraceMs) return notices
  const summary = `no machine has proven an export for ${showAge(provenAgeMs ?? facts.ageMs)}: run "holdfast rehearse"`
  return [{ code: 'REHEARSAL_OVERDUE', severity: 'notice', summary, page, subjects: ['export'] }]
}
