/**
 * Dispatches an incoming message. Terms are compared here and nowhere else.
 *
 * Messages from non-members are accepted, because a lagging node learns of new members only by following them. The
 * transport has checked the cluster id and members' incarnations. Four rules stop a non-member from disrupting:
 * - Its vote requests are ignored while a leader is alive.
 * - Its replies neither raise the term nor count in a quorum.
 * - It cannot raise the term by much, so no single message can exhaust the terms.
 * - It cannot lead without a majority of votes.
 */

import { handleVoteReply, handleVoteRequest, supportsLeader } from './election.ts'
import { handleAppend, handleHeartbeat, handleReadReply, handleSnapshotOffer, handleTimeoutNow } from './follower.ts'
import { handleAppendReply, handleHeartbeatReply, handleReadRequest } from './leader.ts'
import type { Message } from './messages.ts'
import type { RaftState } from './state.ts'

/** How far a non-member may raise this node's term. */
const nonMemberTermsMax = 65_536

type FromLeader = Extract<Message, { kind: 'append' | 'heartbeat' | 'snapshot' }>

export function step(state: RaftState, message: Message): void {
  if (message.to !== state.id || message.from === state.id) return
  state.adaptiveTimeout.heard(message.from)
  if (message.term > state.term) {
    if (supportsLeader(state, message) || !mayRaiseTerm(state, message)) return
    // A pre-vote and its grant carry a future term, which must not be adopted.
    const asksOnly = (message.kind === 'vote' || (message.kind === 'voteReply' && message.granted)) && message.pre
    if (!asksOnly) state.becomeFollower(message.term, isFromLeader(message) ? message.from : '')
  } else if (message.term < state.term) {
    answerOldTerm(state, message)
    return
  }
  dispatch(state, message)
}

/**
 * Leaders and candidates may be unknown here, but valid replies only come from members. A node that missed more than
 * `nonMemberTermsMax` elections and knows no current member must be replaced.
 */
function mayRaiseTerm(state: RaftState, message: Message): boolean {
  if (state.isMember(message.from)) return true
  const near = message.term - state.term <= nonMemberTermsMax
  return near && (isFromLeader(message) || message.kind === 'vote')
}

/** Tells a sender with an older term about the newer one, so that it does not stay stuck. */
function answerOldTerm(state: RaftState, message: Message): void {
  const { id: from, term } = state
  if (isFromLeader(message)) {
    const session = message.kind === 'heartbeat' ? 0 : message.session
    const refusal = { accepted: false, index: 0, hintIndex: 0, hintTerm: 0 }
    state.emit({ kind: 'appendReply', from, to: message.from, term, session, ...refusal }, true)
  } else if (message.kind === 'vote') {
    state.emit({ kind: 'voteReply', from, to: message.from, term, pre: message.pre, granted: false }, true)
  }
}

function dispatch(state: RaftState, message: Message): void {
  // A term has one leader. Ignore a peer that claims to be a second.
  if (state.role === 'leader' && isFromLeader(message)) return
  if (message.kind === 'append') handleAppend(state, message)
  else if (message.kind === 'heartbeat') handleHeartbeat(state, message)
  else if (message.kind === 'snapshot') handleSnapshotOffer(state, message)
  else if (message.kind === 'vote') handleVoteRequest(state, message)
  else if (message.kind === 'voteReply') handleVoteReply(state, message)
  else if (message.kind === 'timeoutNow') handleTimeoutNow(state, message)
  else if (message.kind === 'readIndexReply') handleReadReply(state, message)
  else if (state.role !== 'leader') return
  else if (message.kind === 'appendReply') handleAppendReply(state, message)
  else if (message.kind === 'heartbeatReply') handleHeartbeatReply(state, message)
  else handleReadRequest(state, message)
}

function isFromLeader(message: Message): message is FromLeader {
  return message.kind === 'append' || message.kind === 'heartbeat' || message.kind === 'snapshot'
}
