/**
 * A restart of the whole cluster, as its new leader sees it: storage nodes start one after the other, and those that have not yet look
 * like dead ones. What they hold is not made again meanwhile, though it may seem to be at its last copy.
 *
 * Waited for are nodes that were up before this leader took office and that it has not heard, and only while others come that were started
 * anew. After a mere change of the leader none does: then a node that is missing is dead, and its last copies are made at once.
 */

import type { NodeId } from '../../../model/ids.ts'
import type { Term } from '../runtime/leader-context.ts'
import type { NodeView } from './views.ts'

/** After each node that started, the next one has so long. */
const nextMs = 10_000
/** From the beginning of the term: a node that starts again and again does not hold up the copies of others. */
const allMs = 60_000

export class ClusterRestart {
  readonly #term: Term
  readonly #endMs: number
  readonly #awaited = new Set<NodeId>()
  #untilMs = 0

  constructor(term: Term) {
    this.#term = term
    this.#endMs = term.nowMs() + allMs
  }

  /** The nodes as they are when the term begins. */
  expect(nodes: Iterable<NodeView>): void {
    for (const { id, record } of nodes) if (record.health !== 'down') this.#awaited.add(id)
  }

  /** A known node registered with a new process. */
  started(): void {
    this.#untilMs = Math.min(this.#term.nowMs() + nextMs, this.#endMs)
  }

  heard(node: NodeId): void {
    this.#awaited.delete(node)
  }

  /** Until when the node is waited for; 0 when it is not. */
  awaitedMs(node: NodeId): number {
    return this.#awaited.has(node) ? this.#untilMs : 0
  }
}
