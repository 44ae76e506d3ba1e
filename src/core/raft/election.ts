/**
 * Elections: campaigns, granting and counting votes, and detecting leader loss.
 *
 * Safety: a node votes once per term, and only for a log at least as up to date as its own (`mayVote`). Vote replies
 * and requests are gated on the vote being durable, so a candidate that crashes cannot win the same term twice. A node
 * counts its own vote only once it is durable. Pre-votes change no state; they stop a node that cannot win from raising
 * the term.
 *
 * A node votes even if its own configuration does not list it as a voter or does not list the candidate, because that
 * configuration may be stale. A learner whose log is ahead of a candidate's campaigns itself: its promotion may have
 * begun, and then no other node can win. It counts in no majority, and steps down once its entries are committed.
 */

import { termMax } from '../../model/fence.ts'
import type { Message, VoteReply, VoteRequest } from './messages.ts'
import { currentTimeout } from './idle.ts'
import { lead } from './leader.ts'
import { isFull, isWitness } from './membership/membership.ts'
import { voteOutcome } from './membership/quorum.ts'
import type { RaftState } from './state.ts'

/** `pre`: pre-vote. `real`: raise the term and request votes. `forced`: leadership transfer. */
export type CampaignKind = 'pre' | 'real' | 'forced'

/** Ticks between the staggered campaigns after a leader is lost. Also how long a campaign counts as new. */
const rankTicks = 2
/** Limit, in election timeouts, on the extra wait after a slow sync. A longer sync was a one-off hang. */
const slowestTimeouts = 8
/** A member that is back from a long absence has the log before it has applied it, and could serve nothing as leader. */
const unappliedEntriesMax = 32_768

/**
 * True if this node is a full voter in any configuration that may be active. A node whose removal is uncommitted is
 * still needed to commit it. A learner that is ahead of a candidate also qualifies.
 */
function mayCampaign(state: RaftState): boolean {
  const role = state.ownRole
  if (isWitness(role) || state.term >= termMax) return false
  if (state.log.commit - state.log.applied > unappliedEntriesMax) return false
  if (state.isVoter || (role === 'learner' && state.aheadOfCandidate)) return true
  const possible = state.log.configsFrom(state.log.commit)
  return possible.some(({ config }) => config.members.some((member) => state.isSelf(member) && isFull(member.role)))
}

export function campaign(state: RaftState, kind: CampaignKind): void {
  if (state.role === 'leader' || !mayCampaign(state)) return
  const pre = kind === 'pre'
  if (kind !== 'real') state.forcedCampaign = !pre
  if (pre) state.becomePreCandidate()
  else state.becomeCandidate()
  const { lastIndex, lastTerm } = state.log
  const term = pre ? state.term + 1 : state.term
  for (const to of state.roster.voters) {
    if (to === state.id) continue
    state.emit({ kind: 'vote', from: state.id, to, term, pre, forced: kind === 'forced', lastIndex, lastTerm }, true)
  }
  if (pre) countPreVote(state, state.id, true)
}

/** Advances the election timer of a non-leader. */
export function tickElection(state: RaftState): void {
  state.sinceLeader++
  // No election is won or lost before the term and the vote are on disk.
  if (state.hardChanged && state.leader === '') {
    state.savingElapsed++
    return
  }
  // The adaptive extension applies only while a leader is known.
  const extra = state.leader === '' ? 0 : state.adaptiveTimeout.extra
  if (++state.electionElapsed < currentTimeout(state, state.electionTimeout) + extra) return
  state.electionElapsed = 0
  if (mayCampaign(state)) campaign(state, 'pre')
  else state.forgetLeader()
}

/**
 * Handles a reset or refused connection to the leader. Members campaign without waiting for the timeout, staggered by
 * id to avoid split votes. Members that still hear the leader refuse, so a spurious reset is harmless. Disabled with
 * lease reads, where the leader is presumed alive for the whole election timeout.
 */
export function leaderLost(state: RaftState, id: string): void {
  if (state.role !== 'follower' || state.leader !== id || state.leaseReads) return
  state.forgetLeader()
  state.sinceLeader = Math.max(state.sinceLeader, state.electionTicks)
  if (!mayCampaign(state)) return
  const rank = state.roster.full.filter((other) => other !== id && other < state.id).length
  if (rank === 0) {
    campaign(state, 'pre')
    return
  }
  state.timeoutShortened = true
  state.electionTimeout = Math.min(state.electionTimeout, state.electionElapsed + rank * rankTicks)
}

/**
 * Called once term and vote are durable; the candidate's own vote now counts. Other members' disks may be as slow, so
 * the election timer is extended by the sync time. Otherwise syncs near the timeout would fail every election.
 */
export function hardStateSaved(state: RaftState): void {
  if (state.hardChanged) return
  if (state.savingElapsed > 0 && state.leader === '') {
    state.electionElapsed = -Math.min(state.savingElapsed, slowestTimeouts * state.electionTicks)
  }
  state.savingElapsed = 0
  if (state.role === 'candidate' && !state.votes.has(state.id)) countVote(state, state.id, true)
}

/** True if a vote request must be ignored because the leader is alive. Leadership transfers are exempt. */
export function supportsLeader(state: RaftState, message: Message): boolean {
  if (message.kind !== 'vote' || message.forced) return false
  const { leader, electionElapsed, electionTicks, adaptiveTimeout } = state
  // A leader that requests votes has stepped down.
  const follows = leader !== '' && leader !== message.from
  return (follows && electionElapsed < electionTicks + adaptiveTimeout.extra) || withholdsVotes(state)
}

/** A leader's lease may depend on this node, even after a restart or a newer term made it forget that leader. */
function withholdsVotes(state: RaftState): boolean {
  return state.leaseReads && state.role !== 'leader' && state.sinceLeader < state.electionTicks
}

function mayVote(state: RaftState, request: VoteRequest): boolean {
  const free = request.pre
    ? request.term > state.term
    : state.vote === request.from || (state.vote === '' && state.leader === '')
  if ((withholdsVotes(state) && !request.forced) || winsTieBreak(state, request) || isSavingVote(state, request))
    return false
  return free && state.log.isUpToDate(request.lastIndex, request.lastTerm)
}

/**
 * Refuses other pre-votes while a vote is being synced. The grant would be sent together with the vote, and the
 * resulting campaign would abort the election that the vote decides.
 */
function isSavingVote({ hardChanged, vote }: RaftState, { pre, from }: VoteRequest): boolean {
  return pre && hardChanged && vote !== '' && vote !== from
}

/**
 * Tie-break for simultaneous pre-candidates with equal logs, which would otherwise split the vote: the lower id
 * proceeds. Applies only while its campaign is new, because its messages may be getting lost.
 */
function winsTieBreak(state: RaftState, { pre, from, lastIndex, lastTerm }: VoteRequest): boolean {
  const asks = pre && state.role === 'pre-candidate' && state.electionElapsed < rankTicks
  return asks && state.id < from && state.log.lastIndex === lastIndex && state.log.lastTerm === lastTerm
}

export function handleVoteRequest(state: RaftState, request: VoteRequest): void {
  const granted = mayVote(state, request)
  if (granted && !request.pre) {
    state.giveVote(request.from)
    state.electionElapsed = 0
  }
  const term = granted ? request.term : state.term
  state.emit({ kind: 'voteReply', from: state.id, to: request.from, term, pre: request.pre, granted }, true)
  if (granted || state.ownRole !== 'learner' || state.role !== 'follower' || state.leader !== '') return
  if (state.log.isUpToDate(request.lastIndex, request.lastTerm)) return
  state.aheadOfCandidate = true
  campaign(state, 'pre')
}

export function handleVoteReply(state: RaftState, reply: VoteReply): void {
  if (!reply.pre) {
    // Count only if this process campaigned and has seen no leader since, so that no term is won twice.
    if (state.votes.has(state.id)) countVote(state, reply.from, reply.granted)
    return
  }
  if (state.role !== 'pre-candidate' || (reply.granted && reply.term !== state.term + 1)) return
  countPreVote(state, reply.from, reply.granted)
}

function countPreVote(state: RaftState, from: string, granted: boolean): void {
  if (!state.preVotes.has(from)) state.preVotes.set(from, granted)
  const outcome = voteOutcome(state.voters, state.preVotes)
  if (outcome === 'lost') state.becomeFollower(state.term, '')
  else if (outcome === 'won') campaign(state, 'real')
}

/** Counts a vote of the current term, even if this node has since timed out and started a pre-vote. */
function countVote(state: RaftState, from: string, granted: boolean): void {
  if (!state.votes.has(from)) state.votes.set(from, granted)
  const outcome = voteOutcome(state.voters, state.votes)
  if (outcome === 'lost' && state.role === 'candidate') state.becomeFollower(state.term, '')
  if (outcome !== 'won' || state.hardChanged) return
  state.becomeLeader()
  lead(state)
}
