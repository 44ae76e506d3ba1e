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
/** After the meta nodes have restarted, a node has this long to follow before its chunks count as lost. */
const startMs = 120_000

export class ClusterRestart {
  readonly #context: LeaderContext
  /** No repair waits for a node beyond this time. */
  readonly endMs: number
  readonly #expected = new Set<NodeId>()
  #restartedMs = 0
  readonly #awaited = new Set<NodeId>()
  #untilMs = 0

  constructor(context: LeaderContext) {
    this.#context = context
    this.endMs = context.nowMs() + allMs
  }

  /** Takes the nodes at the start of the term. */
  expect(nodes: Iterable<NodeView>): void {
    // A recovery or restore is no restart: the operator needs to see at once what is missing.
    const restartedMs = this.#context.deletesHeld ? undefined : this.#context.replicator.restartedMs?.()
    this.#restartedMs = restartedMs ?? Number.NEGATIVE_INFINITY
    for (const { id, record } of nodes) {
      if (record.health !== 'down') this.#awaited.add(id)
      const wasDead = record.health === 'down' && this.#context.fromWallMs(record.sinceMs) < this.#restartedMs
      if (!wasDead || record.mode === 'maintenance') this.#expected.add(id)
    }
  }

  /** A known node registered with a new process. */
  started(): void {
    this.#untilMs = Math.min(this.#context.nowMs() + nextMs, this.endMs)
  }

  heard(node: NodeId): void {
    this.#awaited.delete(node)
    this.#expected.delete(node)
  }

  /** True if the node was up before this term, and has not attached in it. */
  isUnheard(node: NodeId): boolean {
    return this.#awaited.has(node)
  }

  /** Until when the node may merely be slower to start than the meta nodes. Repair does not wait for this. */
  expectedMs(node: NodeId): number {
    return this.#expected.has(node) ? this.#restartedMs + startMs : 0
  }

  /** Until when to wait for the node. 0: do not wait. */
  awaitedMs(node: NodeId): number {
    return this.#awaited.has(node) ? this.#untilMs : 0
  }
}
