/**
 * Decides which replicas the nemesis may destroy in a run with stripes: up to m members of each stripe, and never
 * more than the data survives.
 *
 * No store can notice damage between its last verification and the delete that follows. So a replica that is given up
 * counts as gone, and so does a member with damage that the metadata has yet to learn of. A stripe that is still being
 * made may be sealed at any moment, so at most m of its members are ever harmed. Only its commit tells which members of
 * a writer form a stripe, so that limit holds for all uncommitted members of one lease together.
 */

import { memberIds, type StripeRecord } from '../../core/meta/stripes/schema.ts'
import { erasureLimits } from '../../model/erasure/scheme.ts'
import type { ChunkId, LeaseId } from '../../model/ids.ts'
import type { ReplicaDisk } from '../check/invariants.ts'
import type { Truth } from './truth.ts'

/** A stripe that a leader has ordered parity for, or that a writer has named. */
interface Draft {
  readonly k: number
  readonly members: readonly ChunkId[]
  readonly harmed: Set<ChunkId>
}

export class StripeTolerance {
  /** By stripe id. Includes the drafts that were sealed or abandoned. */
  readonly #drafts = new Map<ChunkId, Draft>()
  readonly #draftsOf = new Map<ChunkId, Draft[]>()
  /** The chunks that writers have sent as members. */
  readonly #sent = new Map<ChunkId, LeaseId>()
  readonly #harmed = new Set<ChunkId>()

  /** Every id that a stripe may have. */
  get stripeIds(): ChunkId[] {
    return [...this.#drafts.keys()]
  }

  /** Every chunk that was ever meant to be a member. */
  get memberIds(): ChunkId[] {
    return [...new Set([...this.#draftsOf.keys(), ...this.#sent.keys()])]
  }

  /** Records a member that a writer has brought to a disk. */
  sent(id: ChunkId, lease: LeaseId): void {
    this.#sent.set(id, lease)
  }

  wasSent(id: ChunkId): boolean {
    return this.#sent.has(id)
  }

  /** Records a Combine command that has reached a storage node, or a stripe in a writer's command. */
  ordered(k: number, members: readonly ChunkId[]): void {
    const id = members[k] as ChunkId
    if (this.#drafts.has(id)) return
    const draft = { k, members, harmed: new Set<ChunkId>() }
    this.#drafts.set(id, draft)
    for (const member of members) this.#draftsOf.set(member, [...(this.#draftsOf.get(member) ?? []), draft])
  }

  /** True if the data survives the loss of these replicas of one disk. */
  allows(truth: Truth, disk: ReplicaDisk, ids: readonly ChunkId[]): boolean {
    const doomed = new Set(ids)
    return ids.every((id) => {
      const stripe = truth.stripe(truth.chunk(id)?.stripe)
      if (stripe !== undefined) return survives(truth, stripe, disk, doomed)
      if (this.#sent.has(id) && truth.chunk(id) === undefined) return this.#fitsLease(truth, id, ids)
      const fitsDrafts = (this.#draftsOf.get(id) ?? []).every(
        ({ k, members, harmed }) =>
          members.filter((one) => harmed.has(one) || doomed.has(one)).length <= members.length - k,
      )
      return fitsDrafts && (this.#hasOtherCopy(truth, disk, id) || this.#isUnneeded(truth, id))
    })
  }

  /** Records that replicas of these chunks were destroyed. */
  spend(ids: readonly ChunkId[]): void {
    for (const id of ids) if (this.#sent.has(id)) this.#harmed.add(id)
    for (const id of ids) for (const draft of this.#draftsOf.get(id) ?? []) draft.harmed.add(id)
  }

  /** If several disks have had it, the commit may name any of them. */
  #fitsLease(truth: Truth, id: ChunkId, doomed: readonly ChunkId[]): boolean {
    const isPending = (one: ChunkId): boolean =>
      this.#sent.get(one) === this.#sent.get(id) && truth.chunk(one) === undefined
    const harmed = new Set([...this.#harmed, ...doomed].filter(isPending))
    return harmed.size <= erasureLimits.parityMin && truth.disks.filter(({ disk }) => disk.everHad(id)).length < 2
  }

  /** The first disk of a member that was given up may still have it, but the metadata does not know. */
  #hasOtherCopy(truth: Truth, disk: ReplicaDisk, id: ChunkId): boolean {
    if (!this.#sent.has(id)) return truth.holders(id).length > 1
    const listed = truth.current(id).flatMap((number) => truth.disk(number)?.disk ?? [])
    return listed.some((other) => other !== disk && other.intact(id))
  }

  /** A chunk without a record may be about to be committed, unless only one disk has ever acknowledged it. */
  #isUnneeded(truth: Truth, id: ChunkId): boolean {
    const chunk = truth.chunk(id)
    if (chunk !== undefined) return chunk.references === 0
    return this.#draftsOf.has(id) || truth.disks.filter(({ disk }) => disk.everHad(id)).length < 2
  }
}

function survives(truth: Truth, stripe: StripeRecord, disk: ReplicaDisk, doomed: ReadonlySet<ChunkId>): boolean {
  const isLeft = (id: ChunkId, number: number): boolean => {
    const holder = truth.disk(number)?.disk
    return holder?.intact(id) === true && !(holder === disk && doomed.has(id))
  }
  const isSafe = (id: ChunkId): boolean => {
    const current = truth.current(id)
    const isTrusted = (number: number): boolean => truth.diskRecord(number)?.live === true
    return current.some((one) => isLeft(id, one)) && current.every((one) => isLeft(id, one) || !isTrusted(one))
  }
  // Once a data member has several replicas again, the parity may be freed at any moment.
  const losesReplicated = stripe.data.some(({ id }) => {
    const current = truth.current(id)
    return stripe.isUnsealing && doomed.has(id) && current.length > 1 && !current.some((one) => isLeft(id, one))
  })
  return !losesReplicated && memberIds(stripe).filter(isSafe).length >= stripe.data.length
}
