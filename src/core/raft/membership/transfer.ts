/**
 * Handing leadership over: proposals stop, the successor gets everything, then it is told to start an election at once.
 *
 * Invariants: only a voter is handed to; the attempt ends after an election timeout, whatever happened; the successor
 * is named the last entry, and does nothing unless it has it. Once tried, this term has no lease any more (core/raft/lease.ts).
 */

import type { NodeId } from '../../../model/ids.ts'
import { hasQuorum } from './quorum.ts'
import type { RaftState } from '../state.ts'

/** Election timeouts for which a leader's disk may take nothing: longer than one that is only busy needs. */
const stuckTimeouts = 8

/** Starts handing leadership to `to`; false when that is not possible. */
export function transferTo(state: RaftState, to: NodeId): boolean {
  if (state.role !== 'leader' || !state.progress.has(to) || state.roster.roleOf(to) !== 'voter') return false
  state.transferee = to
  state.transferElapsed = 0
  state.lease.giveUp()
  handOver(state)
  return true
}

/** Tells the successor to start an election, once it has everything. Repeated when it answers: the message may be lost. */
export function handOver(state: RaftState): void {
  const { id: from, log, term, transferee: to } = state
  const { lastIndex, lastTerm } = log
  if (state.progress.get(to)?.match !== lastIndex) return
  state.emit({ kind: 'timeoutNow', from, to, term, lastIndex, lastTerm }, false)
}

/** The voter that needs the least to take over, among those that answer; undefined when there is none. */
export function bestSuccessor(state: RaftState): NodeId | undefined {
  let best: NodeId | undefined
  let match = -1
  for (const [id, progress] of state.progress) {
    const able = state.roster.roleOf(id) === 'voter' && progress.silence < state.electionTicks
    if (!able || progress.match <= match) continue
    best = id
    match = progress.match
  }
  return best
}

export function tickTransfer(state: RaftState): void {
  if (state.transferee === '' || ++state.transferElapsed < state.electionTicks) return
  state.transferee = ''
  state.transferElapsed = 0
}

/**
 * A leader whose disk does not answer still speaks to everybody, and commits with the others; but it answers nobody, because it
 * applies only what is on its own disk. When another member writes, and there is a majority without this one, that one leads.
 */
export function tickDisk(state: RaftState): void {
  const { log, progress, electionTicks } = state
  const successor = bestSuccessor(state)
  const isBehind = successor !== undefined && (progress.get(successor)?.match ?? 0) > log.durable
  if (!isBehind || log.durable !== state.diskMark) {
    state.diskMark = log.durable
    state.diskWait = 0
    return
  }
  if (++state.diskWait < stuckTimeouts * electionTicks || state.transferee !== '') return
  const answers = (id: NodeId): boolean => (progress.get(id)?.silence ?? electionTicks) < electionTicks
  if (hasQuorum(state.voters, answers)) transferTo(state, successor)
}
