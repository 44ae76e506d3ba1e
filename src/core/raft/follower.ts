/**
 * The follower's side of replication.
 *
 * Safety: entries are accepted only after a matching previous entry. The follower commits and acknowledges only the
 * prefix known to match the leader's (`min(leaderCommit, prevIndex + entries)`). All append replies, even rejections,
 * wait for the disk. A node stops if its committed entries conflict with the leader's.
 */

import { assert } from '../../base/assert.ts'
import { StoreError } from '../../model/errors.ts'
import { expectHeartbeat } from './idle.ts'
import type { AppendRequest, Heartbeat, ReadIndexReply, SnapshotOffer, TimeoutNow } from './messages.ts'
import { campaign } from './election.ts'
import type { RaftState } from './state.ts'

function follow(state: RaftState, leader: string): void {
  assert(state.role !== 'leader', 'one leader per term')
  if (state.role !== 'follower') state.becomeFollower(state.term, leader)
  state.heartbeatGap = state.electionElapsed
  state.hearLeader(leader)
  expectHeartbeat(state, leader)
}

/**
 * Throws if the leader's entry conflicts with a committed one. That means a majority lost the entry, for example by
 * starting from old copies of their directories. This node can never converge and must not count in a quorum.
 */
function checkCommitted(state: RaftState, leader: string, index: number, term: number): void {
  if (!state.log.contradicts(index, term)) return
  throw new StoreError(
    'CORRUPT',
    `meta node ${state.id}: committed log entry ${index} conflicts with the log of leader ${leader}: a majority lost the entry, possibly by starting from an old copy of a data directory; this node stops; remove this member and add it again with an empty directory, and keep the old directory, which may hold the only copy`,
  )
}

export function handleAppend(state: RaftState, request: AppendRequest): void {
  follow(state, request.from)
  const { log, id: from, term } = state
  const { from: to, session, prevIndex, prevTerm, entries } = request
  checkCommitted(state, to, prevIndex, prevTerm)
  for (const entry of entries) checkCommitted(state, to, entry.index, entry.term)
  if (prevIndex > log.commit && !log.matches(prevIndex, prevTerm)) {
    const { index: hintIndex, term: hintTerm } = log.lastAtMost(Math.min(prevIndex, log.lastIndex), prevTerm)
    const refusal = { accepted: false, index: prevIndex, hintIndex, hintTerm }
    state.emit({ kind: 'appendReply', from, to, term, session, ...refusal }, true)
    return
  }
  log.merge(entries)
  const last = prevIndex + entries.length
  log.commitTo(Math.min(request.commit, last))
  acknowledge(state, to, session, last)
}

/** Acknowledges the log up to `index` once it is durable. */
export function acknowledge(state: RaftState, to: string, session: number, index: number): void {
  const { id: from, term } = state
  state.emit({ kind: 'appendReply', from, to, term, session, accepted: true, index, hintIndex: 0, hintTerm: 0 }, true)
}

export function handleHeartbeat(state: RaftState, message: Heartbeat): void {
  follow(state, message.from)
  // The leader caps commit at this node's match index, but that may predate a loss of the log's tail.
  state.log.commitTo(Math.min(message.commit, state.log.lastIndex))
  if (message.oneWay === true) return
  const { from: to, context } = message
  state.emit({ kind: 'heartbeatReply', from: state.id, to, term: state.term, context }, false)
}

/** Handles a snapshot offer. The host receives and installs the snapshot, then calls `snapshotInstalled`. */
export function handleSnapshotOffer(state: RaftState, offer: SnapshotOffer): void {
  follow(state, offer.from)
  if (offer.index > state.log.commit) return
  checkCommitted(state, offer.from, offer.index, offer.indexTerm)
  acknowledge(state, offer.from, offer.session, offer.index)
}

export function handleTimeoutNow(state: RaftState, message: TimeoutNow): void {
  if (state.role !== 'follower') return
  if (!state.log.matches(message.lastIndex, message.lastTerm)) return
  campaign(state, 'forced')
}

/** A follower applies this many committed entries without waiting for the next tick. */
const applyBatchEntries = 32

/** Once its log has grown in this many ticks in a row, a follower applies only this often. */
const busyApplyTicks = 4

export function tickApply(state: RaftState): void {
  state.busyTicks = state.idleElapsed === 0 ? state.busyTicks + 1 : 0
  if (state.busyTicks < busyApplyTicks || state.busyTicks % busyApplyTicks === 0) state.applyDue = true
}

/** A follower batches committed entries unless a read needs them. Larger batches are cheaper. */
export function mayApply(state: RaftState): boolean {
  const { log, role, applyDue, readsNeed } = state
  return role === 'leader' || applyDue || readsNeed > log.applied || log.commit - log.applied >= applyBatchEntries
}

/** Requests a read index from the leader for the waiting reads. Called once before each `Ready`. */
export function flushFollower(state: RaftState): void {
  const { id: from, followerReads, leader: to, limits, log, term } = state
  log.release(log.applied)
  if (followerReads.waiting === 0 || to === '' || followerReads.inFlight >= limits.readBatches) return
  state.emit({ kind: 'readIndex', from, to, term, context: followerReads.ask() }, false)
}

/** Resends unanswered ReadIndex requests, with the same context, every heartbeat interval. */
export function retryReadIndex(state: RaftState): void {
  if (++state.heartbeatElapsed < state.heartbeatTicks) return
  state.heartbeatElapsed = 0
  const { id: from, leader: to, term } = state
  if (to === '') return
  for (const context of state.followerReads.asked) state.emit({ kind: 'readIndex', from, to, term, context }, false)
}

export function readThroughLeader(state: RaftState, token: number): 'waiting' | 'not-leader' | 'overloaded' {
  if (state.leader === '' || state.clusterVersion < 2) return 'not-leader'
  if (state.followerReads.waiting >= state.limits.readsWaiting) return 'overloaded'
  state.followerReads.add(token)
  return 'waiting'
}

export function handleReadReply(state: RaftState, reply: ReadIndexReply): void {
  if (reply.from !== state.leader) return
  state.readsNeed = Math.max(state.readsNeed, reply.index)
  for (const token of state.followerReads.answered(reply.context)) {
    state.confirmedReads.push({ token, index: reply.index })
  }
}
