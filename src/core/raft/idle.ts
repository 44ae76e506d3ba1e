/**
 * Saves work while the log does not change. The leader then sends fewer heartbeats, and the host may deliver several
 * ticks at once instead of waking for each.
 *
 * The interval doubles up to twice. For the second, sparse step, followers draw their election timeout from the upper
 * half of its range. They know that the step may come because the first one has widened the gap between heartbeats.
 *
 * Every second sparse heartbeat is one-way: followers do not reply, and the leader counts them as having replied.
 * An isolated leader therefore steps down one interval later. No read or lease rests on such a heartbeat.
 *
 * Invariant: no election timeout exceeds its usual maximum, and it runs from the last heartbeat.
 */

import type { RaftState } from './state.ts'

/** Members of older versions would time out too early for sparse heartbeats. */
const sparseVersion = 3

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

/** Reads bring heartbeats of their own and so end this step. So does a stall, for a while. */
function isSparse(state: RaftState): boolean {
  const { role, heartbeatGap, heartbeatTicks, idleHeartbeatTicks: idleTicks } = state
  if (state.clusterVersion < sparseVersion || idleTicks === heartbeatTicks || !isIdle(state)) return false
  if (role === 'leader') return heartbeatGap >= idleTicks && state.adaptiveTimeout.isCalm
  // A follower may see a shorter gap than the leader has left.
  return heartbeatGap >= idleTicks / 2 && !state.timeoutShortened
}

/** Moves a timeout to the upper half of the range of election timeouts, while heartbeats may be sparse. */
export function currentTimeout(state: RaftState, ticks: number): number {
  return isSparse(state) ? Math.floor((ticks + state.electionTicks + state.electionSpreadTicks) / 2) : ticks
}

/** The current interval between heartbeats. A sparse heartbeat may be late by half an election timeout. */
export function heartbeatInterval(state: RaftState): number {
  const { electionTicks, heartbeatTicks, idleHeartbeatTicks: idleTicks } = state
  if (!isSparse(state)) return isIdle(state) ? idleTicks : heartbeatTicks
  const longest = currentTimeout(state, electionTicks) - Math.ceil(electionTicks / 2)
  return Math.max(idleTicks, Math.min(2 * idleTicks, longest))
}

/** True if the heartbeat that is due needs no reply. Every member must be up to date and have answered the last one. */
export function mayBeOneWay(state: RaftState): boolean {
  const { sentOneWay, leaseReads, reads, log, heartbeatElapsed } = state
  if (sentOneWay || leaseReads || reads.inFlight > 0 || !isSparse(state)) return false
  for (const { silence, match, departing } of state.progress.values()) {
    if (silence > heartbeatElapsed || match !== log.lastIndex || departing !== 0) return false
  }
  return true
}

/** Tells the adaptive timeout when the next message of `id` is due. */
export function expectHeartbeat(state: RaftState, id: string): void {
  state.adaptiveTimeout.expect(id, heartbeatInterval(state) - state.heartbeatTicks)
}

/** A follower's timer leaves a heartbeat this much time to be late. */
const graceTicks = 2

/**
 * Ticks until the next one that must be on time; at least 1. The only member has no heartbeat and no timeout. While its
 * log grows, it wakes only for the host's checks of the disk.
 */
export function ticksUntilDue(state: RaftState): number {
  const isAlone = state.role === 'leader' && state.progress.size === 0
  if (isAlone) return isIdle(state) ? Number.POSITIVE_INFINITY : state.electionTicks
  if (!isIdle(state)) return 1
  const interval = heartbeatInterval(state)
  if (state.role === 'leader') return Math.max(1, interval - state.heartbeatElapsed)
  // Short of the election timeout, because a host cannot tell how many of these ticks it spent paused.
  const waitTicks = Math.min(interval + graceTicks, currentTimeout(state, state.electionTicks) - graceTicks)
  return Math.max(1, waitTicks - state.electionElapsed)
}
