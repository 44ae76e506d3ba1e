/**
 * Stretches all of Raft's timeouts on slow hosts, by choosing the ticks that count towards them. It works in real time,
 * because a starved process already misses most of its ticks.
 *
 * Invariant: it only withholds ticks, as a pause would, so no timeout and no promise to a lease ends earlier.
 */

import { type DelayClock, observedDelayMs } from '../../base/delay/observed-delay.ts'
import type { Message } from '../../core/raft/messages.ts'

/** An election timeout spans at least this many delays: a pre-vote and a vote, there and back. */
const delaysPerElection = 4

/**
 * The round trips that are samples of the delay. Without the vote, a new leader on a slow network would step down before
 * its first heartbeat is answered. A pre-vote is often ignored, and its reply does not say which request it answers.
 */
export function isTimedRequest(message: Message): boolean {
  return message.kind === 'vote' ? !message.pre : message.kind === 'heartbeat' && message.oneWay !== true
}

export function isTimedReply(message: Message): boolean {
  return message.kind === 'voteReply' ? !message.pre : message.kind === 'heartbeatReply'
}

export class TimeoutPace {
  readonly #clock: DelayClock
  readonly #tickMs: number
  readonly #electionTicks: number
  #lastMs: number
  /** Stretched ticks that have passed and were not delivered. */
  #owed = 0

  constructor(clock: DelayClock, times: { readonly tickMs: number; readonly electionTicks: number }) {
    this.#clock = clock
    this.#tickMs = times.tickMs
    this.#electionTicks = times.electionTicks
    this.#lastMs = clock.monotonicMs()
  }

  /** How many of the `count` ticks that are due now count towards timeouts. */
  timed(count: number): number {
    const passedMs = this.#clock.monotonicMs() - this.#lastMs
    this.#lastMs += passedMs
    const stretchedMs = (delaysPerElection * observedDelayMs(this.#clock)) / this.#electionTicks
    if (stretchedMs <= this.#tickMs) return count
    const due = this.#owed + passedMs / stretchedMs
    const timed = Math.min(count, Math.floor(due))
    this.#owed = Math.min(2, due - timed)
    return timed
  }
}
