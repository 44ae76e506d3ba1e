/**
 * Decides whether a gateway should leave its load balancer (docs/operating/endpoint.md#readiness).
 *
 * A gateway probes the cluster in rounds. It compares its best recent round with what another gateway has reached for a
 * longer time. Gateways notice a common fault, and its end, at different moments, and the two windows absorb that.
 * Time is counted in rounds, so a pause of the gateway itself is no fault.
 */

import { copiesDefault } from '../../model/limits.ts'

export const roundMs = 300
/** A report must expire before a fault that began just after it has lasted `faultRounds`. */
export const reportMs = 500
const faultRounds = 4
const returnRounds = 2
/** Longer than a gateway needs to reconnect after a fault. */
export const steadyRounds = 7
/** Longer than an election. */
const leaderlessRounds = 10
/** Longer than an election and `steadyRounds` together. */
export const roundsKept = 17

export interface Reach {
  readonly hasLeader: boolean
  /** The replicas that the reached storage nodes count for in a write concern. */
  readonly replicas: number
  /** The same for the storage nodes that did not answer. */
  readonly missed: number
}

export interface Round {
  readonly own: Reach
  /** Fewer than half of the meta nodes answered, or half of them and no leader. */
  readonly isInMinority: boolean
  /** The leader hears from a storage node. */
  readonly isStorageUp: boolean
  /** The current `steadyReach` of the other gateways. */
  readonly others: readonly Reach[]
}

/** They name no node, because anyone may ask /readyz. */
export const unreadyReasons = {
  meta: 'the gateway reaches neither a meta leader nor a majority of the meta nodes',
  leader: 'the gateway does not reach the meta leader',
  storage: 'the gateway reaches no storage node',
  writes: 'the gateway reaches too few storage nodes to write, and another gateway reaches more',
  reads: 'the gateway reaches too few storage nodes to read every object, and another gateway reaches more',
} as const
export type Unready = keyof typeof unreadyReasons

/** What a gateway reports to the others. A single bad round counts only while it is the latest. */
export function steadyReach(rounds: readonly Round[]): Reach {
  if (rounds.length < steadyRounds) return { hasLeader: false, replicas: 0, missed: 0 }
  const recent = rounds.slice(-steadyRounds).map(({ own }) => own)
  const pairs = recent.map((one, at) => [one, recent[at + 1] ?? one] as const)
  return {
    hasLeader: pairs.every(([a, b]) => a.hasLeader || b.hasLeader),
    replicas: Math.min(...pairs.map(([a, b]) => Math.max(a.replicas, b.replicas))),
    missed: Math.max(...pairs.map(([a, b]) => Math.min(a.missed, b.missed))),
  }
}

/** A total order, so the gateway that is best off never leaves because of another. */
function rankOf({ hasLeader, replicas, missed }: Reach, needed: number): number {
  if (!hasLeader) return 0
  return 1 + Math.min(replicas, needed) + Number(replicas >= needed && missed < copiesDefault)
}

function shortfallOf(rank: number, needed: number): Unready {
  if (rank === 0) return 'leader'
  if (rank === 1) return 'storage'
  return rank <= needed ? 'writes' : 'reads'
}

/**
 * Undefined if the gateway is ready. `rounds` has the latest last, `needed` is the number of replicas that its writes
 * wait for, and `wasOut` is the previous decision.
 */
export function judgeReadiness(rounds: readonly Round[], needed: number, wasOut: boolean): Unready | undefined {
  // The first connections may be slow.
  if (rounds.length < steadyRounds) return undefined
  const recent = rounds.slice(-(wasOut ? returnRounds : faultRounds))
  const isLeaderless = (count: number): boolean =>
    rounds.length >= count && rounds.slice(-count).every(({ own }) => !own.hasLeader)
  // A leader that is cut off with the gateway takes some rounds to step down.
  if (recent.every(({ isInMinority }) => isInMinority) && isLeaderless(2)) return 'meta'
  const ranks = recent.map(({ own }) => rankOf(own, needed))
  const rank = wasOut ? Math.min(...ranks) : Math.max(...ranks)
  // An election interrupts the reports of the others, and must not bring this gateway back.
  const others = rounds.slice(wasOut ? 0 : -1).flatMap((round) => round.others)
  if (others.some((other) => rankOf(other, needed) > rank)) return shortfallOf(rank, needed)
  if (recent.some((round) => round.others.length > 0)) return undefined
  // Other gateways may be beyond a partition, or too old to report. So one that can read nothing leaves.
  if (isLeaderless(leaderlessRounds)) return 'leader'
  return rank === 1 && recent.every(({ isStorageUp }) => isStorageUp) ? 'storage' : undefined
}
