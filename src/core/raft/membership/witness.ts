/**
 * The witness rule (docs/RULES.md, rule 8): two full members and a witness survive the loss of either full member
 * without losing acknowledged entries.
 *
 * Normally the witness receives an entry only after both full members have it, so it can vote for either. If the other
 * full member lags for an election timeout, the leader goes solo: it appends a `solo` entry and commits with the
 * witness alone. The witness is then ahead of the lagging member and will not elect it, which protects those entries. A
 * leader that hears neither peer must not go solo: its messages might still arrive, and put the witness ahead of the
 * member it has to elect. Solo mode ends when the member has everything sent to the witness, including the `solo`
 * entry. That entry is then committed, so a repeatedly slow member cannot fill the log with them.
 *
 * Invariants: the witness receives only entries on the leader's disk, so it can always re-elect the leader. Outside
 * solo mode, another full member has acknowledged them too.
 */

import { emptyBytes } from '../../../base/bytes.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Progress } from '../replication/progress.ts'
import type { RaftState } from '../state.ts'

/** In solo mode the leader waits for a member this close, so that the witness does not stay ahead forever. */
const nearEntries = 1024

/**
 * The other full members. While a witness replaces a third one, only the slowest of those that stay counts, because the
 * witness must be able to elect either of them afterwards.
 */
function partners({ roster, progress }: RaftState): Progress[] {
  const progressOf = (ids: readonly NodeId[]): Progress[] => ids.flatMap((id) => progress.get(id) ?? [])
  const staying = roster.full.filter((id) => roster.roleOf(id) === 'voter')
  if (staying.length !== 2) return progressOf(roster.full)
  return progressOf(staying)
    .sort((a, b) => a.match - b.match)
    .slice(0, 1)
}

/** Last entry that a witness may be sent. */
export function witnessEnd(state: RaftState): number {
  const { lastIndex, durable } = state.log
  const others = partners(state)
  if (!state.solo)
    return Math.min(
      durable,
      others.reduce((best, { match }) => Math.max(best, match), 0),
    )
  const near = others.find(
    (other) => other.state === 'replicate' && lastIndex - other.match <= nearEntries && !isLagging(state, other),
  )
  return Math.min(durable, near?.match ?? durable)
}

function isLagging(state: RaftState, other: Progress): boolean {
  return other.silence >= state.electionTicks || state.pairWait >= state.electionTicks
}

/** True if a witness replied within half an election timeout, that is, after the full member went silent. */
function hearsWitness(state: RaftState): boolean {
  return [...state.progress.values()].some(({ witness, silence }) => witness && silence * 2 < state.electionTicks)
}

/** Enters or leaves solo mode. Called on election and at each tick. */
export function considerSolo(state: RaftState, ticks: number): void {
  if (state.roster.witnesses.length === 0) {
    state.solo = false
    return
  }
  const others = partners(state)
  if (others.some(({ match }) => match >= state.pairMark)) {
    state.pairMark = state.log.lastIndex
    state.pairWait = 0
  } else state.pairWait += ticks
  if (!state.solo) {
    if (!others.every((other) => isLagging(state, other)) || !hearsWitness(state)) return
    state.solo = true
    if (state.soloIndex <= state.log.commit) state.soloIndex = state.appendOwn('solo', emptyBytes).index
    return
  }
  const sent = [...state.progress.values()].filter(({ witness }) => witness).map(({ furthest }) => furthest)
  const all = Math.max(state.log.commit, state.soloIndex, ...sent)
  if (others.some((other) => other.state === 'replicate' && !isLagging(state, other) && other.match >= all)) {
    state.solo = false
  }
}
