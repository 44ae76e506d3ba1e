/**
 * Detects flapping nodes. Each unexpected outage adds one to a node's score, which decays exponentially.
 *
 * The first outage is free. After each later one, placement avoids the node for a time that doubles, which limits the
 * data affected by its next outage. Its existing replicas stay valid. Scores reset when the leader changes.
 */

import type { NodeId } from '../../model/ids.ts'

const minuteMs = 60_000
export const flapHalfLifeMs = 30 * minuteMs
/** The penalty after the second outage. */
export const steadyFirstMs = minuteMs / 2
export const steadyMaxMs = 30 * minuteMs
/** A lower score means a single outage. */
const scoreFree = 1.5

interface Flapping {
  score: number
  /** When `score` was computed. */
  atMs: number
  away: boolean
  steadyAtMs: number
}

export class FlapWatch {
  readonly #nodes = new Map<NodeId, Flapping>()

  /** Records an unexpected outage. Repeated calls during one outage count once. */
  gone(node: NodeId, nowMs: number): void {
    const known = this.#nodes.get(node)
    if (known?.away === true) return
    const score = known === undefined ? 0 : known.score * 0.5 ** ((nowMs - known.atMs) / flapHalfLifeMs)
    this.#nodes.set(node, { score: score + 1, atMs: nowMs, away: true, steadyAtMs: 0 })
  }

  back(node: NodeId, nowMs: number): void {
    const known = this.#nodes.get(node)
    if (known?.away !== true) return
    known.away = false
    known.steadyAtMs = nowMs + waitOf(known.score)
  }

  /** The end of the node's penalty and its number of recent outages. Undefined if it has no penalty. */
  unsteady(node: NodeId, nowMs: number): { readonly steadyAtMs: number; readonly absences: number } | undefined {
    const known = this.#nodes.get(node)
    if (known === undefined || known.away || known.steadyAtMs <= nowMs) return undefined
    return { steadyAtMs: known.steadyAtMs, absences: Math.round(known.score) }
  }

  forget(node: NodeId): void {
    this.#nodes.delete(node)
  }
}

function waitOf(score: number): number {
  return score < scoreFree ? 0 : Math.min(steadyMaxMs, steadyFirstMs * 2 ** (Math.round(score) - 2))
}
