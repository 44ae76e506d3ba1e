/**
 * Saves work while the log does not change. The leader then sends fewer heartbeats, and the host may deliver several
 * ticks at once instead of waking for each. Election timeouts run from the last heartbeat, so failover is no slower.
 */

import type { RaftState } from './state.ts'

/** The heartbeat interval of an idle leader: up to twice the usual one, while one heartbeat may still be lost. */
export function idleHeartbeatTicks(heartbeatTicks: number, electionTicks: number): number {
  return Math.max(heartbeatTicks, Math.min(2 * heartbeatTicks, Math.floor(0.4 * electionTicks)))
}

/** Counts the ticks since the log last grew. */
export function tickIdle(state: RaftState): void {
  state.idleElapsed = state.idleIndex === state.log.lastIndex ? state.idleElapsed + 1 : 0
  state.idleIndex = state.log.lastIndex
}

/** A leader waits longer than its followers, so that they expect the longer interval before it begins. */
function isIdle(state: RaftState): boolean {
  const { log, role, leader, transferee, idleIndex, idleElapsed, electionTicks } = state
  if (leader === '' || transferee !== '' || idleIndex !== log.lastIndex || log.applied !== log.lastIndex) return false
  return idleElapsed >= (role === 'leader' ? 2 : 1) * electionTicks
}

/** The current interval between heartbeats. */
export function heartbeatInterval(state: RaftState): number {
  return isIdle(state) ? state.idleHeartbeatTicks : state.heartbeatTicks
}

/** A follower's timer leaves a heartbeat this much time to be late. */
const graceTicks = 2

/** Ticks until the next one that must be on time; at least 1. */
export function ticksUntilDue(state: RaftState): number {
  if (!isIdle(state)) return 1
  if (state.role === 'leader') return Math.max(1, state.idleHeartbeatTicks - state.heartbeatElapsed)
  // Far short of the election timeout, because a host cannot tell how many of these ticks it spent paused.
  const waitTicks = Math.min(state.idleHeartbeatTicks + graceTicks, state.electionTicks - graceTicks)
  return Math.max(1, waitTicks - state.electionElapsed)
}
