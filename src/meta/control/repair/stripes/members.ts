/** Judges all members of a stripe together, because a change to one of them changes the risk of the others. */

import { isReferenced } from '../../../../core/meta/replicas/chunks.ts'
import type { DiskChunkRecord } from '../../../../core/meta/schema/records.ts'
import { readStripe } from '../../../../core/meta/stripes/read.ts'
import { sealedSchemes, type StripeId } from '../../../../core/meta/stripes/schema.ts'
import type { RepairQueue } from '../../../../core/repair/queue.ts'
import type { CopyPlan } from '../../../../core/repair/slots.ts'
import type { MemberUnit, PlacedScheme } from '../../../../model/erasure/scheme.ts'
import type { ChunkId, DiskNumber } from '../../../../model/ids.ts'
import type { Topology } from '../../nodes/topology.ts'
import type { LeaderContext } from '../../runtime/leader-context.ts'
import { type ChunkFacts, memberFactsOf } from '../chunk-facts.ts'
import { type Redundancy, redundancyOf } from '../redundancy.ts'
import { dependsOnMachine, moverOf, validCopiesOf } from './spread.ts'

export interface MemberParts {
  readonly topology: Topology
  /** The disk that the balancer is moving the chunk off. */
  moving(chunk: ChunkId): DiskNumber | undefined
  /** True if the chunk is queued or lost. */
  isKnown(chunk: ChunkId): boolean
  /** A member may be lost, which only the references to it can tell. Returns false if it is known to be. */
  seemsLost(chunk: ChunkId): boolean
  /** A stripe has more than m members on one of several machines. */
  unsafe(): void
  judged(chunk: ChunkId, facts: ChunkFacts, redundancy: Redundancy, sinceMs: number | undefined): void
}

/** Counts the queued members that share a place although the cluster has enough `places`. Visits every repair group. */
export function countSharing(queue: RepairQueue<CopyPlan, ChunkFacts>, places: Record<MemberUnit, number>): number {
  const shares = ({ stripe, keptMs }: ChunkFacts): boolean =>
    keptMs === undefined &&
    stripe !== undefined &&
    stripe.summary?.crowding === stripe.unit &&
    places[stripe.unit] >= stripe.k + stripe.m
  const running = queue.runningCopies().filter(({ item }) => item.class === 'misplaced' && shares(item.facts))
  return queue.groups.reduce((sum, { facts, size }) => sum + (shares(facts) ? size : 0), running.length)
}

export class StripeMembers {
  /** True once this leader has met a stripe. */
  exist = false
  readonly #context: Pick<LeaderContext, 'points' | 'queries'>
  readonly #parts: MemberParts

  constructor(context: Pick<LeaderContext, 'points' | 'queries'>, parts: MemberParts) {
    this.#context = context
    this.#parts = parts
  }

  /** The schemes of the sealed stripes. */
  async schemes(): Promise<PlacedScheme[]> {
    return this.exist
      ? (await this.#context.queries.erasureBuckets()).flatMap(({ record }) => sealedSchemes(record))
      : []
  }

  /**
   * Checks a member from a disk scan. A routine scan covers every disk, so it reads a stripe only once: at the member
   * whose id the stripe has, unless another shows that something is wrong.
   */
  scanned(chunk: ChunkId, stripe: StripeId, record: DiskChunkRecord, isRoutine: boolean): void {
    this.exist = true
    if (isRoutine && chunk !== stripe && !this.#parts.isKnown(chunk) && this.#plain(chunk, record) !== undefined) return
    this.check(stripe)
  }

  /** `checked`: a member that an object is known to refer to, and since when it is missing. */
  check(id: StripeId, checked?: { readonly chunk: ChunkId; readonly sinceMs: number | undefined }): void {
    const { topology } = this.#parts
    const stripe = readStripe(this.#context.points.records, id)
    if (stripe === undefined) return
    this.exist = true
    const copies = validCopiesOf(topology, stripe)
    if (dependsOnMachine(topology, stripe.m, copies)) this.#parts.unsafe()
    const mover = moverOf(topology, stripe, copies)?.position
    for (const [position, { id: chunk, chunk: record }] of stripe.members.entries()) {
      if (record === undefined || !isReferenced(record)) continue
      const facts = memberFactsOf(stripe, position, this.#parts.moving(chunk))
      const redundancy = (position === mover ? undefined : this.#plain(chunk, record)) ?? redundancyOf(topology, facts)
      const isChecked = chunk === checked?.chunk
      if (redundancy.need === 'lost' && !isChecked && this.#parts.seemsLost(chunk)) continue
      this.#parts.judged(chunk, facts, redundancy, isChecked ? checked.sinceMs : undefined)
    }
  }

  /** The redundancy of a member that has just its one valid replica, which stays. Undefined for any other. */
  #plain(chunk: ChunkId, { copies, replicas }: DiskChunkRecord): Redundancy | undefined {
    const counted = this.#parts.topology.counted(replicas, this.#parts.moving(chunk))
    const isPlain = copies === 1 && counted.length === 1 && counted[0]?.leaving === false
    return isPlain && replicas.every(({ state }) => state !== 'corrupt')
      ? { need: 'none', counted, spared: [] }
      : undefined
  }
}
