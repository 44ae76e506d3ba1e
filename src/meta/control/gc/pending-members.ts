/**
 * Rechecks the `deleting` replicas of stripe members before each delete command. A seal gives up most replicas of a
 * stripe at once, and they are all that can save its data if more than m members are lost before they are deleted.
 *
 * Those replicas are on several disks, each with its own delete queue. The queues share one read of each stripe.
 */

import { takesTemporary } from '../repair/stripes/targets.ts'
import type { MemberUnit } from '../../../model/erasure/scheme.ts'
import { distinctOf, type MemberCopy, type StripeCopies, stripeHealth } from '../../../core/erasure/stripe-health.ts'
import { readStripe, type Stripe } from '../../../core/meta/stripes/read.ts'
import type { StripeId } from '../../../core/meta/stripes/schema.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { Sessions } from '../nodes/sessions.ts'
import type { Topology } from '../nodes/topology.ts'
import { crowdsHost, stayingOf } from '../repair/stripes/spread.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { type Proof, proveKept, type ReplicaVerifier } from '../verify/replica-verifier.ts'
import { canDropExtra, positionOf, usableCopies, provenCopies, readsOf } from './member-copies.ts'

export interface PendingMemberParts {
  readonly topology: Topology
  readonly sessions: Sessions
  readonly verifier: Pick<ReplicaVerifier, 'missing' | 'examine'>
  /** True, once, if the trim or seal that marked this replica has just verified the others. */
  takeProof(disk: DiskNumber, chunk: ChunkId, isMember?: boolean): boolean
  /** True when the chunk needs a replica and no node can take it. */
  hasNoTarget(chunk: ChunkId): boolean
  /** True when an archive has supplied the chunk and no disk can take it. */
  blocksRefill?(chunk: ChunkId): boolean
  /** Has repair judge the chunk again. */
  recheck?(chunk: ChunkId): void
}

export interface PendingMember {
  readonly chunk: ChunkId
  readonly stripe: StripeId
}

interface StripeRead {
  readonly proofs: Promise<ReadonlyMap<DiskNumber, Proof>>
  /** Infinite while the read runs. */
  untilMs: number
}

/** Replicas checked at a time. Small steps keep the queues of all disks at the same stripes. */
const stepReplicas = 16
/** For this long, a read of a stripe covers the delete commands of all disks. */
const sharedMs = 10_000
const sharedMax = 16_384

export class PendingMembers {
  readonly #context: LeaderContext
  readonly #parts: PendingMemberParts
  /** Running and recent reads, oldest first. */
  readonly #reads = new Map<StripeId, StripeRead>()

  constructor(context: LeaderContext, parts: PendingMemberParts) {
    this.#context = context
    this.#parts = parts
  }

  /** `go`: safe to delete from the disk now. `needed`: kept without a read, because the stripe is known to need them. */
  async check(disk: DiskNumber, marked: readonly PendingMember[]): Promise<{ go: ChunkId[]; needed: ChunkId[] }> {
    const proven: PendingMember[] = []
    const unverified: PendingMember[] = []
    const needed: ChunkId[] = []
    for (const one of marked) {
      const hasProof = this.#parts.takeProof(disk, one.chunk, true)
      if (!this.#mayGo(disk, one)) needed.push(one.chunk)
      else if (hasProof) proven.push(one)
      else unverified.push(one)
    }
    for (let at = 0; at < unverified.length; at += stepReplicas) {
      const step = unverified.slice(at, at + stepReplicas)
      const reads = this.#read(step)
      for (const one of step) {
        const proofs = await reads.get(one.stripe)?.proofs
        if (proofs !== undefined && this.#mayGo(disk, one, proofs)) proven.push(one)
      }
    }
    // Members may have been lost during the reads.
    return { go: proven.filter((one) => this.#mayGo(disk, one)).map(({ chunk }) => chunk), needed }
  }

  /** Judges by the replicas that are valid now. With `proofs`, only by those that were found intact. */
  #mayGo(disk: DiskNumber, { chunk, stripe: id }: PendingMember, proofs?: ReadonlyMap<DiskNumber, Proof>): boolean {
    const { topology, hasNoTarget } = this.#parts
    // If the stripe has just ended, the next check treats the chunk as a replicated one.
    const stripe = readStripe(this.#context.points.records, id)
    const node = topology.nodeOf(disk)
    if (stripe === undefined || node === undefined) return false
    const valid = this.#copiesOf(stripe)
    const copies = proofs === undefined ? valid : provenCopies(topology, stripe, valid, proofs)
    const here = { disk, node: node.id, zone: node.record.zone, machine: node.machine }
    // Repair cannot put the member on a disk that lists it as `deleting`, and may have no other choice.
    const isTarget =
      topology.eligible(disk) && isOpenTo(stayingOf(topology, valid), positionOf(stripe, chunk), here, stripe.unit)
    if (isTarget && hasNoTarget(chunk) && !this.#isTooFull(stripe, valid, here))
      return stripeHealth(stripe.k, copies, stripe.unit).spare >= 0
    const mayLoseZone = isTarget || topology.isDraining(disk)
    return canDropExtra(topology, stripe, copies, { chunk, disk, mayLoseZone })
  }

  /** True if repair might not use the disk even after the delete (../repair/stripes/targets.ts). */
  #isTooFull(stripe: Stripe, valid: StripeCopies, here: MemberCopy): boolean {
    const { topology } = this.#parts
    return crowdsHost(topology, stripe, valid)(here) && !takesTemporary(topology, here.disk)
  }

  #copiesOf(stripe: Stripe): StripeCopies {
    const { topology, sessions } = this.#parts
    return usableCopies(
      topology,
      stripe,
      (disk) => topology.disks.get(disk)?.healthy === true && sessions.ofDisk(disk) !== undefined,
    )
  }

  /** Returns a read for each stripe: a running or recent one, or else a new one. */
  #read(members: readonly PendingMember[]): Map<StripeId, StripeRead> {
    const nowMs = this.#context.nowMs()
    for (const [id, { untilMs }] of this.#reads) {
      if (untilMs > nowMs && this.#reads.size < sharedMax) break
      this.#reads.delete(id)
    }
    const reads = new Map<StripeId, StripeRead>()
    const unread: Stripe[] = []
    for (const id of new Set(members.map(({ stripe }) => stripe))) {
      const known = this.#reads.get(id)
      const stripe = readStripe(this.#context.points.records, id)
      if (known !== undefined && known.untilMs > nowMs) reads.set(id, known)
      else if (stripe !== undefined) unread.push(stripe)
    }
    if (unread.length === 0) return reads
    const kept = unread.flatMap((stripe) => readsOf(stripe, this.#copiesOf(stripe)))
    const read: StripeRead = {
      untilMs: Number.POSITIVE_INFINITY,
      proofs: proveKept(this.#context, this.#parts.verifier, kept).finally(() => {
        read.untilMs = this.#context.nowMs() + sharedMs
      }),
    }
    for (const { id } of unread) {
      this.#reads.delete(id)
      this.#reads.set(id, read)
      reads.set(id, read)
    }
    return reads
  }
}

/** True when the member would have the node or disk to itself, because no other member needs its replica there. */
function isOpenTo(copies: StripeCopies, position: number, here: MemberCopy, unit: MemberUnit): boolean {
  return distinctOf(copies.with(position, [here]), unit) > distinctOf(copies.with(position, []), unit)
}
