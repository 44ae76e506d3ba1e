/**
 * The error for a range that a stripe cannot supply. Its code and reason follow those of a replicated chunk
 * (`lostError`): UNAVAILABLE while meta counts on enough members, and DATA_LOST otherwise.
 */

import type { StoreError } from '../../../model/errors.ts'
import { formatChunkId } from '../../../model/ids.ts'
import { lostAdvice } from '../../../model/lost.ts'
import { isUntrusted } from '../../transport/capabilities.ts'
import { isTransient, type LocatedChunk, locationsOf, reasonSuffix, StripeShortage } from '../read-failures.ts'
import type { Gathered } from './gather.ts'
import type { LocatedStripe } from './lookup.ts'

interface Shortage {
  /** The member that was wanted. */
  readonly position: number
  readonly problem: string
  /** How many of the failed members would have to answer, unless the wanted one does. */
  readonly lacking: number
  readonly failures: Gathered['failures']
}

export function shortageOf(
  { k, members, ruined }: LocatedStripe,
  { position, problem, lacking, failures }: Shortage,
): StoreError {
  const failed = [...failures].sort(([a], [b]) => a - b)
  // The member may be intact, so the data is not lost.
  const refusal = failed.find(([, error]) => isUntrusted(error) || error.code === 'CHANGED')
  if (refusal !== undefined) return refusal[1]
  const replicasOf = (at: number): LocatedChunk['candidates'] => locationsOf(members[at] as LocatedChunk).candidates
  const hasState = (at: number, ...states: string[]): boolean =>
    replicasOf(at).some(({ state }) => states.includes(state))
  /** True if the read would succeed with the failed members that `returns` accepts. */
  const wouldSuffice = (returns: (at: number, error: StoreError) => boolean): boolean => {
    const back = failed.filter(([at, error]) => returns(at, error)).map(([at]) => at)
    return back.includes(position) || back.length >= lacking
  }
  const isSilent = (at: number, error: StoreError): boolean => isTransient(error) && hasState(at, 'current')
  const mayRecover = wouldSuffice((_, error) => isTransient(error))
  const isAway = wouldSuffice(isSilent)
  const mayReturn = wouldSuffice(
    (at, error) => isSilent(at, error) || (!ruined.includes(at) && hasState(at, 'lost', 'stale')),
  )
  const isRuined = ruined.includes(position) && members.length - ruined.length < k
  const why = failed.map(([at, error]) => {
    const replicas = replicasOf(at).map(({ target, state }) => `${target.node} ${state}`)
    return replicas.length === 0 ? `member ${at}: no replica` : replicas.join(', ') + reasonSuffix(error.message)
  })
  const lost = isRuined ? lostAdvice(1, 1) : 'bring a node that held a member back'
  const advice = isAway ? 'try again when the nodes are back' : lost
  return new StripeShortage(
    isAway ? 'UNAVAILABLE' : 'DATA_LOST',
    `chunk ${formatChunkId((members[position] as LocatedChunk).id)}: ${problem} (${why.join('; ')}): ${advice}`,
    { cause: failed[0]?.[1], details: !isAway && mayReturn ? { reason: 'replicas-away' } : {} },
    mayRecover,
  )
}
