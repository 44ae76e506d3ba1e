/**
 * A restore overrules the witness, which has refused this machine's shorter log (docs/RULES.md, pair rule 8).
 *
 * Invariant: a witness that answers either hears a leader, and the restore is refused, or never votes again under its id.
 * The other server can then lead no second cluster, however soon it returns.
 */

import { formatDate } from '../../core/auth/dates.ts'
import type { Assignment } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { NetClient } from '../../ports/net.ts'
import { raftMethods } from '../../wire/methods.ts'
import type { ReachedState } from './furthest-state.ts'
import { journalLagMs } from './later-changes.ts'
import { doing } from './survey.ts'

const answerMs = 5000
/** The name in the certificate of a restore. */
export const restoreNodeId = 'restore'

type Witnesses = Assignment['members']

/** The last entry of a witness. */
export interface WitnessEnd {
  readonly id: string
  readonly incarnation: number
  readonly term: number
  readonly index: number
  /** By the clock of this machine. Undefined if the witness has restarted since. */
  readonly timeMs: number | undefined
}

export interface WitnessAnswers {
  readonly ends: readonly WitnessEnd[]
  readonly silent: Witnesses
}

/** Throws CONDITION_FAILED if a witness hears a leader. */
export async function askWitnesses(
  { net, clock }: { readonly net: NetClient | undefined; readonly clock: Pick<Clock, 'wallMs'> },
  clusterId: string,
  witnesses: Witnesses,
  overrules: boolean,
): Promise<WitnessAnswers> {
  const request = { from: restoreNodeId, clusterId, overrules }
  const ask = async ({ id, address }: Witnesses[number]): Promise<WitnessEnd | undefined> => {
    const hello = await net?.call(address, raftMethods.hello, request, { timeoutMs: answerMs }).catch(() => undefined)
    if (hello?.clusterId !== clusterId || !hello.witnessLog) return undefined
    const { hearsLeader, lastTerm: term, lastIndex: index, lastAgeMs } = hello.witnessLog
    if (hearsLeader) {
      const problem = `witness ${id} hears a leader, so the other server is running and takes writes`
      const advice = 'This cluster needs no restore: repair the network between the servers'
      throw new StoreError('CONDITION_FAILED', `${doing}: ${problem}. ${advice}`)
    }
    const timeMs = lastAgeMs === 0 ? undefined : clock.wallMs() - lastAgeMs
    return { id, incarnation: hello.clusterIncarnation || 1, term, index, timeMs }
  }
  const ends = await Promise.all(witnesses.map(ask))
  return { ends: ends.flatMap((end) => end ?? []), silent: witnesses.filter((_, at) => ends[at] === undefined) }
}

/**
 * One line for each witness that has entries which the restored state lacks. It gets no entry before this machine's Raft
 * log, unless the other server goes on alone. Without that log, it may also be ahead by the lag of the journal.
 */
export function witnessGaps(
  ends: readonly WitnessEnd[],
  {
    incarnation,
    applied,
    usesDirectory,
  }: Pick<ReachedState, 'incarnation' | 'usesDirectory'> & {
    readonly applied: Pick<ReachedState['applied'], 'term' | 'index' | 'timeMs'>
  },
): string[] {
  const later = ends.filter((end) => {
    const isLag = !usesDirectory && end.timeMs !== undefined && end.timeMs <= applied.timeMs + journalLagMs
    return !isLag && (end.incarnation - incarnation || end.term - applied.term || end.index - applied.index) > 0
  })
  const lost = `shows that the cluster made changes after ${formatDate(applied.timeMs)}`
  return [...new Set(later.map(({ id, index }) => `witness ${id} ${lost}, up to entry ${index}`))]
}

export function silentWitnessWarning({ id, address }: Witnesses[number]): string {
  const risk = 'If it runs out of reach of this machine, the other server can lead a second cluster with it'
  return `witness ${id} at ${address} could not be asked. ${risk}: keep that server stopped until the witness has followed this restore`
}
