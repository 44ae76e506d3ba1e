/**
 * Delays repair after a full cluster restart, when storage nodes that have not started yet look dead.
 *
 * The leader waits for nodes that were up before its term and have not attached, but only while other nodes keep
 * registering with new processes. After a plain leader change none does, so a missing node is dead and its last
 * replicas are repaired at once.
 */

import type { NodeId } from '../../../model/ids.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { NodeView } from './views.ts'

/** Each node that starts extends the wait by this much. */
const nextMs = 10_000
/** Limit from the start of the term, so that a crash-looping node cannot delay repair indefinitely. */
const allMs = 60_000

export class ClusterRestart {
  readonly #context: LeaderContext
  readonly #endMs: number
  readonly #awaited = new Set<NodeId>()
  #untilMs = 0

  constructor(context: LeaderContext) {
    this.#context = context
    this.#endMs = context.nowMs() + allMs
  }

  /** Takes the nodes at the start of the term. */
  expect(nodes: Iterable<NodeView>): void {
    for (const { id, record } of nodes) if (record.health !== 'down') this.#awaited.add(id)
  }

  /** A known node registered with a new process. */
  started(): void {
    this.#untilMs = Math.min(this.#context.nowMs() + nextMs, this.#endMs)
  }

  heard(node: NodeId): void {
    this.#awaited.delete(node)
  }

  /** Until when to wait for the node. 0: do not wait. */
  awaitedMs(node: NodeId): number {
    return this.#awaited.has(node) ? this.#untilMs : 0
  }
}
