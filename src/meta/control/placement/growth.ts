/**
 * Raises the replica limit when more disks can take a chunk, and then the targets of the stored chunks. Repair makes the
 * replicas (docs/RULES.md, rule 28).
 *
 * A disk counts only once it accepts writes, so that a higher limit makes no put fail. The index of limited chunks is
 * replicated, so a new leader continues where the last one stopped.
 */

import { noReplicaLimit } from '../../../model/disks/replica-limit.ts'
import { copiesDefault } from '../../../model/limits.ts'
import type { Topology } from '../nodes/topology.ts'
import { type LeaderContext, Worker } from '../runtime/leader-context.ts'
import { usableReplicas } from './write-capacity.ts'

/** A chunk touches up to seven records (rule 11). */
const pageChunks = 512

export class Growth {
  readonly #context: LeaderContext
  readonly #topology: Topology
  readonly #raisedTargets: () => void
  readonly #worker: Worker

  /** `raisedTargets` is called when no chunk is below the limit any more. */
  constructor(context: LeaderContext, topology: Topology, raisedTargets: () => void) {
    this.#context = context
    this.#topology = topology
    this.#raisedTargets = raisedTargets
    this.#worker = new Worker(context, 'raise the replicas', () => this.#pass())
  }

  /** Call it at the start of a term, and when the defaults have changed. */
  check(): void {
    this.#worker.kick()
  }

  /** A disk may have become usable. */
  heard(): void {
    if (this.#higherLimit() !== undefined) this.#worker.kick()
  }

  #higherLimit(): number | undefined {
    const limit = this.#topology.replicaLimit
    if (limit === noReplicaLimit || limit >= copiesDefault) return undefined
    const usable = Math.min(usableReplicas(this.#topology), copiesDefault)
    return usable > limit ? usable : undefined
  }

  async #pass(): Promise<void> {
    const context = this.#context
    const limit = this.#higherLimit()
    if (limit !== undefined && (await context.propose({ kind: 'raiseReplicaLimit', limit })).ok) {
      context.log.info('replica limit raised', { limit })
    }
    let hasRaised = false
    // Without a limit, this includes the chunks that wait for a third replica.
    for (let copies = 1; copies < this.#topology.limited(copiesDefault); copies++) {
      hasRaised = (await this.#raiseFrom(copies)) || hasRaised
    }
    if (hasRaised) this.#raisedTargets()
  }

  /** Returns true if any chunk had this target. */
  async #raiseFrom(copies: number): Promise<boolean> {
    for (let from = 0; ;) {
      const chunks = await this.#context.queries.limited(copies, from, pageChunks)
      const last = chunks.at(-1)
      if (last === undefined) return from > 0
      this.#worker.progressed()
      await this.#context.propose({ kind: 'raiseTargets', chunks })
      from = last + 1
    }
  }
}
