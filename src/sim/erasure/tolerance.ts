/**
 * Decides which replicas the nemesis may destroy in a run with stripes: up to m members of each stripe, and never
 * more than the data survives.
 *
 * No store can notice damage between its last verification and the delete that follows. So a replica that is given up
 * counts as gone, and so does a member with damage that the metadata has yet to learn of. A stripe that is still being
 * made may be sealed at any moment, so at most m of its members are ever harmed.
 */

import { memberIds, type StripeRecord } from '../../core/meta/stripes/schema.ts'
import type { ChunkId } from '../../model/ids.ts'
import type { ReplicaDisk } from '../check/invariants.ts'
import type { Truth } from './truth.ts'

/** A stripe that a leader has ordered parity for. */
interface Draft {
  readonly k: number
  readonly members: readonly ChunkId[]
  readonly harmed: Set<ChunkId>
}

export class StripeTolerance {
  /** By stripe id. Includes the drafts that were sealed or abandoned. */
  readonly #drafts = new Map<ChunkId, Draft>()
  readonly #draftsOf = new Map<ChunkId, Draft[]>()

  /** Every id that a stripe may have. */
  get stripeIds(): ChunkId[] {
    return [...this.#drafts.keys()]
  }

  /** Every chunk that was ever meant to be a member. */
  get memberIds(): ChunkId[] {
    return [...this.#draftsOf.keys()]
  }

  /** Records a Combine command that has reached a storage node. */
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
      const fitsDrafts = (this.#draftsOf.get(id) ?? []).every(
        ({ k, members, harmed }) =>
          members.filter((one) => harmed.has(one) || doomed.has(one)).length <= members.length - k,
      )
      return fitsDrafts && (truth.holders(id).length > 1 || this.#isUnneeded(truth, id))
    })
  }

  /** Records that replicas of these chunks were destroyed. */
  spend(ids: readonly ChunkId[]): void {
    for (const id of ids) for (const draft of this.#draftsOf.get(id) ?? []) draft.harmed.add(id)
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
