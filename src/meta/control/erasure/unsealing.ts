/**
 * Returns stripes to replicas, for buckets whose policy is off. It does the same for a stripe that depends on one machine
 * if the cluster has no room to spread it. Stripes that are unsealed already finish in any case.
 *
 * It unseals a small batch, waits for repair to make the replicas, reads those, and drops the parity. A batch begins
 * only when repair has nothing else to do, which bounds the under-replicated chunks that this causes.
 */

import { outageWaitMs } from '../repair/stripes/waiting.ts'
import { hasHeadroom } from '../nodes/views.ts'
import { type DiskLocation, replicasThatFit } from '../../../core/placement/spread.ts'
import { fitsIn } from '../../../core/erasure/layout.ts'
import { readStripe, type Stripe } from '../../../core/meta/stripes/read.ts'
import { bucketErasureRecord, erasureKeys, sealedSchemes, type StripeId } from '../../../core/meta/stripes/schema.ts'
import { formatChunkId } from '../../../model/ids.ts'
import { dependsOnMachine, validCopiesOf } from '../repair/stripes/spread.ts'
import { Alarm, type LeaderContext, Worker } from '../runtime/leader-context.ts'
import { type Kept, proveKept, provenOf } from '../verify/replica-verifier.ts'
import type { ErasureParts } from './parts.ts'
import { clusterObstacle, isBeingRepaired } from './readiness.ts'

const batchMax = 8
const pageStripes = 64
const pollMs = 50
const obstacleMs = 500
/** A batch is left behind when repair has had nothing to do for this long. A later pass takes it up again. */
const stalledMs = 2000
const retryMinMs = 2000
/** The pause before a pass is repeated, as a multiple of the time that a pass without progress took. */
const retryFactor = 20
/** Machines often join or restart one after another, and an unsafe stripe may fit once they all have. */
const unsafeDelayMs = 10_000
/** How often the wait for a machine checks whether it is over, so that a later one starts anew. */
const recheckMs = 60_000

export class Unsealing {
  readonly #context: LeaderContext
  readonly #parts: ErasureParts
  readonly #dropped: () => void
  readonly #worker: Worker
  readonly #retry: Alarm
  readonly #unsafe: Alarm
  /** Why stripes of a bucket were left in the latest pass. */
  readonly #troubles = new Map<number, string>()
  /** Since when the stripes of a bucket have not fitted the cluster. */
  readonly #unfitSinceMs = new Map<number, number>()
  #drops = 0

  constructor(context: LeaderContext, parts: ErasureParts, dropped: () => void) {
    this.#context = context
    this.#parts = parts
    this.#dropped = dropped
    this.#worker = new Worker(context, 'return stripes to replicas', () => this.#pass())
    this.#retry = new Alarm(context, () => this.wake())
    this.#unsafe = new Alarm(context, () => this.wake())
  }

  /** Repair has met a stripe that depends on one machine. */
  foundUnsafe(): void {
    this.#unsafe.setEarlier(this.#context.nowMs() + unsafeDelayMs)
  }

  wake(): void {
    this.#worker.kick()
  }

  /** Why the stripes of the bucket do not return to replicas now. Empty if they do. */
  obstacle(bucket: number): string {
    const isHeld = this.#context.deletesHeld || this.#parts.repair.holds.active.length > 0
    return isHeld ? clusterObstacle(this.#context, this.#parts) : (this.#troubles.get(bucket) ?? '')
  }

  async #pass(): Promise<void> {
    await this.#context.marksPending
    const context = this.#context
    const [startMs, drops] = [context.nowMs(), this.#drops]
    const left = new Set<number>()
    for (const { bucket, record } of await context.queries.erasureBuckets()) {
      const before = this.#drops
      if (!(await this.#returnBucket(bucket))) left.add(bucket)
      if (this.#drops === before) continue
      context.log.info('stripes returned to replicas', { bucket: record.name, stripes: this.#drops - before })
    }
    for (const bucket of this.#troubles.keys()) if (!left.has(bucket)) this.#troubles.delete(bucket)
    const idleMs = this.#drops === drops ? Math.min(60_000, (context.nowMs() - startMs) * retryFactor) : 0
    this.#retry.set(left.size === 0 ? undefined : context.nowMs() + Math.max(retryMinMs, idleMs))
  }

  /** `all` while the policy is off. */
  #wanted(bucket: number): 'all' | 'some' | 'none' {
    const record = this.#context.points.records.get(erasureKeys.bucket(bucket), bucketErasureRecord)
    if (record === undefined) return 'none'
    if (record.policy.length === 0) return 'all'
    const { nodes } = this.#parts.topology.members
    const fits = sealedSchemes(record).every((scheme) => fitsIn(nodes, scheme))
    if (fits) this.#unfitSinceMs.delete(bucket)
    const isDue = !fits && this.#hasWaited(bucket)
    return record.unsealingBytes > 0 || isDue ? 'some' : 'none'
  }

  /** A small cluster is short of a place whenever a disk or a machine is replaced, so it gets time for that. */
  #hasWaited(bucket: number): boolean {
    const nowMs = this.#context.nowMs()
    const sinceMs = this.#unfitSinceMs.get(bucket) ?? nowMs
    this.#unfitSinceMs.set(bucket, sinceMs)
    const dueMs = sinceMs + outageWaitMs(this.#context)
    if (dueMs > nowMs) this.#unsafe.setEarlier(Math.min(dueMs, nowMs + recheckMs))
    return dueMs <= nowMs
  }

  #cannotBeSafe(stripe: Stripe): boolean {
    const { topology } = this.#parts
    // A node that has not said where it runs is no evidence of a second machine.
    const known = topology.members.nodes.filter(({ node }) => topology.nodes.get(node)?.isMachineKnown === true)
    if (known.every(({ machine }) => machine === known[0]?.machine)) return false
    return (
      dependsOnMachine(topology, stripe.m, validCopiesOf(topology, stripe)) && !fitsIn(topology.members.nodes, stripe)
    )
  }

  /** False if stripes are left for a later pass. */
  async #returnBucket(bucket: number): Promise<boolean> {
    let isDone = true
    for (let from: StripeId = 0; this.#wanted(bucket) !== 'none'; await this.#context.sleep(1)) {
      this.#worker.progressed()
      const page = await this.#context.queries.bucketStripes(bucket, from, pageStripes)
      for (let at = 0; at < page.length; at += batchMax) {
        if (!(await this.#returnBatch(bucket, page.slice(at, at + batchMax)))) isDone = false
      }
      if (page.length < pageStripes) break
      from = (page.at(-1) as StripeId) + 1
    }
    return isDone
  }

  /** The stripes of a deleted object are left out: they go with it. Those that undo keeps could block a drain for days. */
  #live(bucket: number, ids: readonly StripeId[]): Stripe[] {
    const { points } = this.#context
    const takesAll = this.#wanted(bucket) === 'all'
    // The removal of a bucket ends its policy too, and must not make its data grow.
    const name = points.records.get(erasureKeys.bucket(bucket), bucketErasureRecord)?.name ?? ''
    const exists = points.bucket(name)?.number === bucket
    const isUsed = (stripe: Stripe): boolean => {
      const state = points.manifest(stripe.record.manifest)?.state
      return (
        state === 'committed' || state === 'staging' || (state === 'kept' && (exists || this.#cannotBeSafe(stripe)))
      )
    }
    return ids
      .flatMap((id) => readStripe(points.records, id) ?? [])
      .filter((stripe) => takesAll || stripe.record.isUnsealing || this.#cannotBeSafe(stripe))
      .filter(isUsed)
  }

  async #returnBatch(bucket: number, ids: readonly StripeId[]): Promise<boolean> {
    const context = this.#context
    if (this.#live(bucket, ids).length === 0) return true
    await this.#awaitTurn(bucket)
    const stripes = this.#live(bucket, ids)
    let bytes = 0
    const taken = stripes.filter((stripe) => {
      if (stripe.record.isUnsealing) return true
      const trouble = this.#unfit(stripe, bytes + bytesOf(stripe))
      if (trouble === '') bytes += bytesOf(stripe)
      else this.#troubles.set(bucket, trouble)
      return trouble === ''
    })
    const sealed = taken.filter(({ record }) => !record.isUnsealing)
    await Promise.all(sealed.map(({ id }) => context.propose({ kind: 'unsealStripe', stripe: id })))
    const isDropped = await this.#dropWhenReplicated(bucket, taken)
    return isDropped && taken.length === stripes.length
  }

  async #awaitTurn(bucket: number): Promise<void> {
    const { budget } = this.#parts.repair
    for (let waitMs = pollMs; ; waitMs = Math.min(obstacleMs, waitMs * 2)) {
      this.#worker.progressed()
      const obstacle = clusterObstacle(this.#context, this.#parts)
      if (obstacle === '' && budget.nextMs === undefined) return
      if (obstacle !== '' && waitMs === obstacleMs) this.#troubles.set(bucket, obstacle)
      await this.#context.sleep(waitMs)
    }
  }

  /** Why repair could not replicate the data members. `bytes`: the most that one node gets from this batch. */
  #unfit(stripe: Stripe, bytes: number): string {
    const { topology } = this.#parts
    const present = validCopiesOf(topology, stripe).filter((copies) => copies.length > 0)
    if (present.length < stripe.k) return 'a stripe has too few members to be decoded'
    // A bucket with a policy is meant to have stripes, so its replicas must not fill the disks.
    const isAsked = this.#wanted(stripe.record.bucket) === 'all'
    const takers = [...topology.disks.values()]
      .filter((disk) => topology.roomForMoves(disk) >= bytes && (isAsked || hasHeadroom(disk)))
      .flatMap(({ number }) => topology.locationOf(number) ?? [])
    return this.#isReplicated(stripe, takers) ? '' : 'too few nodes have room for the replicas'
  }

  /** True if each data member has all its replicas, or would with copies on `further`. */
  #isReplicated({ unit, record, members }: Stripe, further: readonly DiskLocation[] = []): boolean {
    const { topology } = this.#parts
    return record.data.every(({ copies }, i) => {
      const disks = [...topology.counted(members[i]?.chunk?.replicas ?? []), ...further]
      return replicasThatFit(disks, unit === 'node' ? 1 : topology.members.perNodeMax(copies)) >= copies
    })
  }

  /** False if some of the stripes keep their parity for now. */
  async #dropWhenReplicated(bucket: number, stripes: readonly Stripe[]): Promise<boolean> {
    const context = this.#context
    let waiting = stripes.map(({ id }) => id)
    let isDropped = true
    let busyMs = context.nowMs()
    for (let waitMs = pollMs; ; waitMs = Math.min(obstacleMs, waitMs * 1.2)) {
      this.#worker.progressed()
      const live = this.#live(bucket, waiting)
      const ready = live.filter((stripe) => this.#isReplicated(stripe))
      const dropped = await Promise.all(ready.map((stripe) => this.#drop(stripe)))
      if (dropped.includes(true)) this.#troubles.delete(bucket)
      isDropped &&= !dropped.includes(false)
      waiting = live.filter((stripe) => !ready.includes(stripe)).map(({ id }) => id)
      const isCopying = live.some(({ record }) => record.data.some(({ id }) => isBeingRepaired(this.#parts.repair, id)))
      if (isCopying || clusterObstacle(context, this.#parts) !== '') busyMs = context.nowMs()
      if (waiting.length === 0 || context.nowMs() > busyMs + stalledMs) break
      await context.sleep(waitMs)
    }
    if (waiting.length > 0) this.#troubles.set(bucket, 'repair cannot make all replicas of a stripe')
    else if (!isDropped) this.#troubles.set(bucket, 'the replicas of a stripe could not be verified')
    return isDropped && waiting.length === 0
  }

  async #drop(stripe: Stripe): Promise<boolean> {
    const context = this.#context
    const { topology, verifier } = this.#parts
    const kept = stripe.members.slice(0, stripe.k).map(({ id, chunk }): Kept => {
      return { chunk: id, keepers: topology.counted(chunk?.replicas ?? []).map(({ disk }) => disk) }
    })
    const proofs = await proveKept(context, verifier, kept)
    const proof = kept.map((one) => provenOf(one, proofs))
    const reply = await context.propose({ kind: 'dropStripe', stripe: stripe.id, proof })
    if (!reply.ok) {
      context.log.info('stripe keeps its parity', { stripe: formatChunkId(stripe.id), reason: reply.message })
      return false
    }
    this.#drops++
    context.env.metrics.count('holdfast_erasure_converted_bytes_total', bytesOf(stripe), { to: 'replicas' })
    this.#dropped()
    return true
  }
}

function bytesOf({ record }: Stripe): number {
  return record.data.reduce((sum, { length }) => sum + length, 0)
}
