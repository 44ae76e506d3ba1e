/**
 * Leader lease: while a quorum has recently acknowledged this leader, no other can have been elected, so reads need no
 * heartbeat round. Requires `leaseReads` on every member, and `Raft.clock`.
 *
 * The lease runs from when a heartbeat was sent, for half an election timeout. Members withhold votes for a whole
 * timeout, in their own ticks; the other half is the margin for clock drift. The leader uses the monotonic clock,
 * because a paused process misses ticks. After a transfer attempt the lease is off for the rest of the term, because
 * forced votes are granted without waiting.
 */

import type { NodeId } from '../../model/ids.ts'
import { hasQuorum, type VoterGroups } from './membership/quorum.ts'

/** Heartbeat rounds whose send time is kept. A reply to an older round is ignored. */
const roundsMax = 64

export class Lease {
  readonly #span: number
  #now: number | undefined
  #off = false
  /** When each round was sent, in order. */
  #rounds: { readonly context: number; readonly at: number }[] = []
  /** Send time of the newest round that each member acknowledged. */
  readonly #answered = new Map<NodeId, number>()

  constructor(electionTicks: number) {
    this.#span = electionTicks / 2
  }

  /** The host's monotonic clock, in ticks. */
  set now(now: number) {
    this.#now = now
  }

  /** Disables the lease for the rest of this term. */
  disable(): void {
    this.#off = true
  }

  reset(): void {
    this.#off = false
    this.#rounds = []
    this.#answered.clear()
  }

  /** Records the send time of a heartbeat round. */
  sent(context: number): void {
    if (this.#now === undefined) return
    this.#rounds.push({ context, at: this.#now })
    if (this.#rounds.length > roundsMax) this.#rounds.shift()
  }

  answered(from: NodeId, context: number): void {
    const round = this.#rounds.find((item) => item.context === context)
    if (round !== undefined) this.#answered.set(from, Math.max(round.at, this.#answered.get(from) ?? round.at))
  }

  holds(groups: VoterGroups, self: NodeId): boolean {
    const now = this.#now
    if (now === undefined || this.#off) return false
    return hasQuorum(groups, (id) => id === self || now - (this.#answered.get(id) ?? -Infinity) < this.#span)
  }
}
