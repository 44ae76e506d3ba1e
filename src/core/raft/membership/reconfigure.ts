/**
 * The leader's side of membership changes.
 *
 * Changes run one at a time, and only after an entry of this term is committed. Otherwise two leaders could make
 * conflicting changes. A voter change appends the joint configuration and, once that commits, the final one. A new
 * leader completes a joint configuration that it finds in its log. A removed leader serves until the final
 * configuration commits, then transfers leadership. For a limited time, a removed member is still sent the entries up
 * to its removal, so that it learns of it.
 */

import type { NodeId } from '../../../model/ids.ts'
import { leaveJoint, planChange } from './membership.ts'
import { encodeConfig } from '../messages.ts'
import type { Progress } from '../replication/progress.ts'
import type { RaftState } from '../state.ts'
import { bestSuccessor, transferTo } from './transfer.ts'
import type { ChangeResult, ClusterConfig, Entry, MemberChange } from '../types.ts'

/** A learner is promoted when it lacks at most this many of the committed entries. */
const promotionLag = 1024
/** Election timeouts for which the leader tries to notify a removed member. */
const departureTimeouts = 4
/** Replies needed from a removed member after notifying it. The first may answer an earlier message. */
const removalRepliesNeeded = 2

export function change(state: RaftState, wanted: MemberChange): ChangeResult {
  const { log } = state
  if (state.role !== 'leader') return { ok: false, reason: 'not-leader' }
  if (state.clusterVersion < 2) return { ok: false, reason: 'version' }
  if (state.transferee !== '') return { ok: false, reason: 'transferring' }
  if (log.commit < state.firstOwnIndex) return { ok: false, reason: 'not-ready' }
  const { index, config } = log.config
  if (index > log.commit || config.outgoing.length > 0) return { ok: false, reason: 'pending' }
  const plan = planChange(config, wanted, {
    lag: (id) => lagOf(state, id),
    silent: (id) => id !== state.id && (state.progress.get(id)?.silence ?? 0) >= state.electionTicks,
  })
  if ('why' in plan) return { ok: false, reason: 'invalid', why: plan.why }
  const entry = appendConfig(state, plan.config)
  return { ok: true, term: entry.term, index: entry.index }
}

function lagOf(state: RaftState, id: NodeId): string | undefined {
  const progress = state.progress.get(id)
  if (progress === undefined || progress.silence >= state.electionTicks) return 'it does not answer'
  const { commit } = state.log
  if (progress.state === 'replicate' && commit - progress.match <= promotionLag) return undefined
  return `it has entry ${progress.match} of ${commit}`
}

function appendConfig(state: RaftState, config: ClusterConfig): Entry {
  const entry = state.appendOwn('config', encodeConfig(config))
  state.adoptMembers()
  return entry
}

/** Continues the current membership change after the commit index advanced. */
export function settleConfig(state: RaftState): void {
  const { log } = state
  const { index, config } = log.config
  if (index > log.commit || log.commit < state.firstOwnIndex) return
  if (config.outgoing.length > 0) appendConfig(state, leaveJoint(config))
  else if (!state.isVoter) stepDownRemoved(state)
}

/** Transfers leadership or steps down, once this leader's removal is committed. */
function stepDownRemoved(state: RaftState): void {
  if (state.transferee !== '') return
  const successor = bestSuccessor(state)
  if (successor === undefined || !transferTo(state, successor)) state.becomeFollower(state.term, '')
}

/** Steps down a removed leader whose transfer failed. True if it stepped down. */
export function tickRemoved(state: RaftState): boolean {
  const { log } = state
  const settled = log.config.index <= log.commit && state.firstOwnIndex <= log.commit
  if (state.isVoter || !settled || state.transferee !== '') return false
  state.becomeFollower(state.term, '')
  return true
}

/** Stops tracking removed members after `departureTimeouts`. */
export function tickDepartures(state: RaftState): void {
  const { commit } = state.log
  for (const [id, progress] of state.progress) {
    if (progress.departing === 0 || commit < progress.departing) continue
    progress.departingTicks++
    if (progress.departingTicks > departureTimeouts * state.electionTicks) state.progress.delete(id)
  }
}

/** Tracks the notification of a removed member. Called for each heartbeat sent and each reply (`answered`). */
export function trackRemovalNotice(state: RaftState, id: NodeId, progress: Progress, answered: boolean): void {
  if (progress.departing === 0) return
  const knows = Math.min(progress.match, state.log.commit) >= progress.departing
  if (!answered) {
    if (knows) progress.removalNotices = Math.max(1, progress.removalNotices)
    return
  }
  if (progress.removalNotices > 0 && ++progress.removalNotices > removalRepliesNeeded) state.progress.delete(id)
}
