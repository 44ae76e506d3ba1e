/**
 * Picks the surplus replicas of stripe members for one batch of trims, and checks their proofs.
 *
 * Each choice assumes that the earlier ones of the batch are gone. Otherwise two members could each keep only their
 * replica on a node that they share.
 */

import { hostLevelOf } from '../../../core/erasure/layout.ts'
import { canDropCopy, distinctOf, type StripeCopies } from '../../../core/erasure/stripe-health.ts'
import type { Stripe } from '../../../core/meta/stripes/read.ts'
import type { StripeId } from '../../../core/meta/stripes/schema.ts'
import type { CountedCopy } from '../../../core/repair/class.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { Sessions } from '../nodes/sessions.ts'
import type { Topology } from '../nodes/topology.ts'
import type { Kept, Proof } from '../verify/replica-verifier.ts'
import { usableCopies, positionOf, provenCopies, readsOf, withoutCopy } from './member-copies.ts'

export class MemberTrims {
  readonly #topology: Topology
  readonly #sessions: Sessions
  /** The replicas that stay, for each stripe with a trim in this batch. */
  readonly #staying = new Map<StripeId, { readonly stripe: Stripe; readonly copies: StripeCopies }>()

  constructor(topology: Topology, sessions: Sessions) {
    this.#topology = topology
    this.#sessions = sessions
  }

  /** The reads that the batch needs: each stripe once. */
  get reads(): Kept[] {
    return [...this.#staying.values()].flatMap(({ stripe, copies }) => readsOf(stripe, copies))
  }

  /** True when the member's replica on the disk, valid or quarantined, may go. */
  allows(stripe: Stripe, chunk: ChunkId, disk: DiskNumber): boolean {
    const dropped = { position: positionOf(stripe, chunk), disk, mayLoseZone: this.#isDraining(disk) }
    return canDropCopy(stripe, this.#copiesOf(stripe), dropped)
  }

  /** Those of a member's replicas that may go and leave the best stripe. Empty if all must stay for now. */
  candidates(stripe: Stripe, chunk: ChunkId, counted: readonly CountedCopy[]): readonly CountedCopy[] {
    const allowed = counted.filter(({ disk }) => this.allows(stripe, chunk, disk))
    const leaving = allowed.filter((copy) => copy.leaving)
    // Repair would replace the only replica that is not leaving, again and again.
    if (leaving.length > 0 || counted.filter((copy) => !copy.leaving).length < 2) return leaving
    const lasting = this.#copiesOf(stripe).map((copies) => copies.filter(({ disk }) => !this.#isDraining(disk)))
    const position = positionOf(stripe, chunk)
    const others = lasting.toSpliced(position, 1).flat()
    const { unit } = stripe
    const level = hostLevelOf(this.#topology.members.nodes, unit)
    const keepsPlaces = ({ disk }: CountedCopy): number => distinctOf(withoutCopy(lasting, position, disk), unit)
    const sharesPlace = (copy: CountedCopy): number => others.filter((other) => other[unit] === copy[unit]).length
    const sharesZone = (copy: CountedCopy): number => others.filter(({ zone }) => zone === copy.zone).length
    const crowdsZone = (copy: CountedCopy): number => Math.max(0, sharesZone(copy) - stripe.m + 1)
    const sharesMachine = (copy: CountedCopy): number => others.filter((other) => other[level] === copy[level]).length
    return [keepsPlaces, sharesPlace, crowdsZone, sharesMachine, sharesZone].reduce(highest, allowed)
  }

  choose(stripe: Stripe, chunk: ChunkId, victim: DiskNumber): void {
    const copies = withoutCopy(this.#copiesOf(stripe), positionOf(stripe, chunk), victim)
    this.#staying.set(stripe.id, { stripe, copies })
  }

  /** The proof for the trims of a stripe. Undefined unless every replica that stays was found intact. */
  proofOf(
    id: StripeId,
    proofs: ReadonlyMap<DiskNumber, Proof>,
  ): { disk: DiskNumber; generation: number }[] | undefined {
    const staying = this.#staying.get(id)
    if (staying === undefined) return undefined
    const proven = provenCopies(this.#topology, staying.stripe, staying.copies, proofs).flat()
    if (proven.length < staying.copies.flat().length) return undefined
    const disks = new Set(proven.map(({ disk }) => disk))
    return [...disks].map((disk) => ({ disk, generation: proofs.get(disk)?.generation ?? 0 }))
  }

  #copiesOf(stripe: Stripe): StripeCopies {
    const isReady = (disk: DiskNumber): boolean =>
      (this.#topology.disks.get(disk)?.healthy === true || this.#isDraining(disk)) &&
      this.#sessions.ofDisk(disk) !== undefined
    return this.#staying.get(stripe.id)?.copies ?? usableCopies(this.#topology, stripe, isReady)
  }

  #isDraining(disk: DiskNumber): boolean {
    return this.#topology.isDraining(disk)
  }
}

function highest(copies: CountedCopy[], score: (copy: CountedCopy) => number): CountedCopy[] {
  const best = Math.max(...copies.map(score))
  return copies.filter((copy) => score(copy) === best)
}
