/**
 * The leader's side: appending, committing, handling replies and serving ReadIndex.
 *
 * Safety: only entries of the current term commit by counting replicas (`advanceCommit`). The leader counts itself only
 * up to its durable index. A term starts with a no-op; reads wait for it and for a quorum that replied after they
 * arrived. A leader without a quorum for an election timeout steps down. Replies from another replication session are
 * ignored.
 */

import { emptyBytes } from '../../base/bytes.ts'
import type { NodeId } from '../../model/ids.ts'
import { currentTimeout, expectHeartbeat, heartbeatInterval, mayBeOneWay } from './idle.ts'
import type { AppendReply, HeartbeatReply, ReadIndexRequest } from './messages.ts'
import { hasQuorum, quorumIndex } from './membership/quorum.ts'
import { trackRemovalNotice, settleConfig, tickDepartures, tickRemoved } from './membership/reconfigure.ts'
import type { Progress } from './replication/progress.ts'
import { probeAgain, replicate } from './replication/replicate.ts'
import type { RaftState } from './state.ts'
import { handOver, tickDisk, tickTransfer } from './membership/transfer.ts'
import { entryOverheadBytes, type ProposeResult } from './types.ts'
import { considerSolo } from './membership/witness.ts'

/** Starts a new leader's term. */
export function lead(state: RaftState): void {
  state.appendOwn('noop', emptyBytes)
  considerSolo(state, 0)
  advanceCommit(state)
  broadcastHeartbeat(state)
}

export function propose(state: RaftState, payload: Uint8Array, type: 'command' | 'noop' = 'command'): ProposeResult {
  if (state.role !== 'leader') return { ok: false, reason: 'not-leader' }
  if (state.transferee !== '') return { ok: false, reason: 'transferring' }
  const { uncommittedBytes, uncommittedEntries, entryBytes } = state.limits
  if (payload.length > entryBytes) return { ok: false, reason: 'too-large' }
  const bytes = state.uncommittedBytes + payload.length + entryOverheadBytes
  const full =
    state.log.lastIndex - state.log.commit >= uncommittedEntries ||
    (state.uncommittedBytes > 0 && bytes > uncommittedBytes)
  if (full) return { ok: false, reason: 'overloaded' }
  const entry = state.appendOwn(type, payload)
  return { ok: true, term: entry.term, index: entry.index }
}

/** Commits the entries of this term that are durable on a quorum. */
export function advanceCommit(state: RaftState): void {
  const { log } = state
  const matchOf = (id: NodeId): number => (id === state.id ? log.durable : (state.progress.get(id)?.match ?? 0))
  const index = quorumIndex(state.voters, matchOf)
  if (index <= log.commit || log.term(index) !== state.term) return
  const committed = log.bytesOf(log.commit + 1, index)
  log.commitTo(index)
  state.uncommittedBytes = Math.max(0, state.uncommittedBytes - committed)
  settleConfig(state)
}

/** Lowest match index among recently active members; the last index if there are none. */
export function slowestMatch(state: RaftState, counts: (progress: Progress) => boolean = () => true): number {
  let lowest = state.log.lastIndex
  for (const progress of state.progress.values()) {
    const takesPart = progress.silence < state.electionTicks && progress.departing === 0
    if (takesPart && counts(progress)) lowest = Math.min(lowest, progress.match)
  }
  return lowest
}

/** Sends pending entries and serves reads. Called once before each `Ready`. */
export function flushLeader(state: RaftState): void {
  const { reads, log } = state
  if (reads.waiting > 0 && reads.inFlight < state.limits.readBatches && log.commit >= state.firstOwnIndex) {
    reads.begin(log.commit, state.id)
    // Only a quorum must answer. If one of these members is silent, the next heartbeat to all confirms the batch.
    broadcastHeartbeat(state, state.leaseReads ? undefined : reads.toAsk(state.voters))
  }
  for (const { index, tokens, remote } of reads.takeConfirmed(state.voters)) {
    for (const token of tokens) state.confirmedReads.push({ token, index })
    for (const { from: to, context } of remote) {
      state.emit({ kind: 'readIndexReply', from: state.id, to, term: state.term, context, index }, false)
    }
  }
  replicate(state)
  log.release(slowestMatch(state))
}

/** True if the leader is a quorum by itself, so that a read at its commit index needs no round of heartbeats. */
export function confirmsAlone({ transferee, log, firstOwnIndex, voters, id }: RaftState): boolean {
  return transferee === '' && log.commit >= firstOwnIndex && hasQuorum(voters, (voter) => voter === id)
}

/** Starts a linearizable read on the leader. */
export function readHere(state: RaftState, token: number): 'waiting' | 'not-leader' | 'overloaded' {
  const { reads, log, lease, limits } = state
  if (state.transferee !== '') return 'not-leader'
  if (reads.waiting >= limits.readsWaiting) return 'overloaded'
  const settled = log.commit >= state.firstOwnIndex
  if (state.leaseReads && settled && lease.holds(state.voters, state.id)) {
    state.confirmedReads.push({ token, index: log.commit })
  } else reads.add(token)
  return 'waiting'
}

/** Handles a follower's ReadIndex request. It may be dropped, because the follower retries. */
export function handleReadRequest(state: RaftState, request: ReadIndexRequest): void {
  const { reads, limits } = state
  if (!state.isMember(request.from) || state.transferee !== '' || reads.waiting >= limits.readsWaiting) return
  reads.addRemote({ from: request.from, context: request.context })
}

/** A heartbeat to `only` some members does not postpone the next one to all. */
function broadcastHeartbeat(state: RaftState, only?: ReadonlySet<NodeId>): void {
  state.heartbeatGap = only === undefined ? state.heartbeatElapsed : 0
  if (only === undefined) state.heartbeatElapsed = 0
  state.sentOneWay = false
  const { id: from, term } = state
  if (state.leaseReads) state.lease.sent(state.reads.newRound())
  const context = state.leaseReads ? state.reads.newest : state.reads.context
  for (const [to, progress] of state.progress) {
    if (only?.has(to) === false) continue
    const commit = Math.min(progress.match, state.log.commit)
    state.emit({ kind: 'heartbeat', from, to, term, commit, context }, false)
    trackRemovalNotice(state, to, progress, false)
  }
}

function broadcastOneWay(state: RaftState): void {
  state.heartbeatGap = state.heartbeatElapsed
  state.heartbeatElapsed = 0
  state.sentOneWay = true
  const { id: from, term, log } = state
  for (const [to, progress] of state.progress) {
    state.emit({ kind: 'heartbeat', from, to, term, commit: log.commit, context: 0, oneWay: true }, false)
    progress.heard()
    expectHeartbeat(state, to)
  }
}

export function handleHeartbeatReply(state: RaftState, reply: HeartbeatReply): void {
  const progress = state.progress.get(reply.from)
  if (progress === undefined) return
  progress.heard()
  expectHeartbeat(state, reply.from)
  state.reads.confirm(reply.from, reply.context)
  state.lease.answered(reply.from, reply.context)
  probeAgain(state, reply.from, progress)
  if (state.transferee === reply.from) handOver(state)
  trackRemovalNotice(state, reply.from, progress, true)
}

export function handleAppendReply(state: RaftState, reply: AppendReply): void {
  const progress = state.progress.get(reply.from)
  if (progress === undefined || progress.session !== reply.session) return
  progress.heard()
  const { log } = state
  if (!reply.accepted) {
    const candidate = reply.hintTerm > 0 ? log.lastAtMost(reply.hintIndex, reply.hintTerm).index : reply.hintIndex
    progress.refused(reply.index, candidate)
    return
  }
  if (reply.index > log.lastIndex) return
  const news = progress.acknowledged(reply.index)
  const met = news || (progress.state === 'probe' && reply.index === progress.match)
  if (!met) return
  const outOfSnapshot = progress.state === 'snapshot' && progress.match >= log.baseIndex
  if (progress.state === 'probe' || outOfSnapshot) progress.becomeReplicate()
  if (news) advanceCommit(state)
  if (state.transferee === reply.from) handOver(state)
}

/** The leader's part of an untimed tick. */
export function tickHeartbeat(state: RaftState): void {
  state.reads.forgetQuickest()
  if (++state.heartbeatElapsed >= heartbeatInterval(state)) broadcastHeartbeat(state)
  // This tick is missing from each member's silence, which therefore no longer shows who has answered.
  state.sentOneWay = true
}

export function tickLeader(state: RaftState): void {
  state.reads.forgetQuickest()
  tickTransfer(state)
  if (tickRemoved(state)) return
  for (const progress of state.progress.values()) progress.silence++
  if (++state.electionElapsed >= currentTimeout(state, state.electionTicks) + state.adaptiveTimeout.extra) {
    state.electionElapsed = 0
    const heard = hasQuorum(state.voters, (id) => id === state.id || state.progress.get(id)?.active === true)
    if (!heard) {
      state.becomeFollower(state.term, '')
      return
    }
    for (const progress of state.progress.values()) progress.active = false
  }
  tickDisk(state)
  considerSolo(state, 1)
  tickDepartures(state)
  if (++state.heartbeatElapsed < heartbeatInterval(state)) return
  if (mayBeOneWay(state)) broadcastOneWay(state)
  else broadcastHeartbeat(state)
}
