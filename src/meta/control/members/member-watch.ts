/**
 * Times how long members are down, and whether a joining one makes progress. All times are monotonic and belong to one
 * term, so a new leader waits again from the start and a wrong wall clock replaces nobody.
 */

import type { NodeId } from '../../../model/ids.ts'
import type { PeerStatus } from '../../common/types.ts'
import { canAppend } from '../../../model/members/log-faults.ts'

/** A new member has this long to answer. */
const answerMs = 2 * 60_000
/** A learner that answers has this long to acknowledge more, or to receive more of a snapshot. */
const progressMs = 60 * 60_000
/** Each attempt uses up a member id and a revocation, so attempts on one machine become rare. */
const retryFirstMs = 60_000
const retryMaxMs = 24 * 60 * 60_000

interface Joiner {
  readonly sinceMs: number
  answeredMs: number
  advancedMs: number
  /** The furthest that a snapshot has come. One that starts again is no progress. */
  snapshotBytes: number
  match: number
}

export interface Stall {
  readonly count: number
  readonly retryAtMs: number
  readonly reason: string
}

export class MemberWatch {
  #downSinceMs = new Map<NodeId, number>()
  #joiners = new Map<NodeId, Joiner>()
  /** By machine name. */
  readonly stalls: Map<string, Stall> = new Map()

  /** `joining`: the members that are chosen and do not vote yet. */
  observe(peers: readonly PeerStatus[], joining: readonly NodeId[], nowMs: number): void {
    const down = peers.filter((peer) => !canAppend(peer))
    this.#downSinceMs = new Map(down.map(({ id }) => [id, this.#downSinceMs.get(id) ?? nowMs]))
    const fresh: Joiner = { sinceMs: nowMs, answeredMs: nowMs, advancedMs: nowMs, match: 0, snapshotBytes: 0 }
    this.#joiners = new Map(joining.map((id) => [id, this.#joiners.get(id) ?? { ...fresh }]))
    for (const { id, reachable, lowSpace, match, snapshotBytes = 0 } of peers) {
      const joiner = this.#joiners.get(id)
      if (joiner === undefined) continue
      // A learner without space is not promoted.
      if (reachable && !lowSpace) joiner.answeredMs = nowMs
      if (match > joiner.match || snapshotBytes > joiner.snapshotBytes) joiner.advancedMs = nowMs
      joiner.snapshotBytes = Math.max(joiner.snapshotBytes, snapshotBytes)
      joiner.match = match
    }
  }

  /** Undefined while it is reachable and can append to its log. */
  downMs(id: NodeId, nowMs: number): number | undefined {
    const sinceMs = this.#downSinceMs.get(id)
    return sinceMs === undefined ? undefined : nowMs - sinceMs
  }

  /** Undefined unless it is joining. */
  joiningMs(id: NodeId, nowMs: number): number | undefined {
    const joiner = this.#joiners.get(id)
    return joiner && nowMs - joiner.sinceMs
  }

  isStalled(id: NodeId, nowMs: number): boolean {
    const joiner = this.#joiners.get(id)
    return joiner !== undefined && (nowMs - joiner.answeredMs >= answerMs || nowMs - joiner.advancedMs >= progressMs)
  }

  noteStall(machine: string, reason: string, nowMs: number): void {
    const before = this.stalls.get(machine)?.count ?? 0
    const retryAtMs = nowMs + Math.min(retryMaxMs, retryFirstMs * 4 ** before)
    this.stalls.set(machine, { count: before + 1, retryAtMs, reason })
  }
}
