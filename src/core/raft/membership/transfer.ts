/**
 * Leadership transfer: proposals stop, the successor catches up, and TimeoutNow makes it campaign at once.
 *
 * Invariants: the successor is a voter, and campaigns only if it has the leader's last entry. An attempt ends after one
 * election timeout, and disables the lease for the rest of the term (../lease.ts).
 */

import type { NodeId } from '../../../model/ids.ts'
import { hasQuorum } from './quorum.ts'
import type { RaftState } from '../state.ts'

/** Election timeouts after which a leader's disk counts as hung rather than busy. */
const stuckTimeouts = 8

/** Starts handing leadership to `to`; false when that is not possible. */
export function transferTo(state: RaftState, to: NodeId): boolean {
  if (state.role !== 'leader' || !state.progress.has(to) || state.roster.roleOf(to) !== 'voter') return false
  state.transferee = to
  state.transferElapsed = 0
  state.lease.disable()
  handOver(state)
  return true
}

/** Sends TimeoutNow once the successor has caught up. Repeated on each reply, because the message may be lost. */
export function handOver(state: RaftState): void {
  const { id: from, log, term, transferee: to } = state
  const { lastIndex, lastTerm } = log
  if (state.progress.get(to)?.match !== lastIndex) return
  state.emit({ kind: 'timeoutNow', from, to, term, lastIndex, lastTerm }, false)
}

/** The responsive voter with the highest match index, if any. */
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
 * Transfers leadership away from a hung disk, if another member is ahead and a majority remains without this node. Such
 * a leader still commits through the others, but cannot reply to clients: it applies only locally durable entries.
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
