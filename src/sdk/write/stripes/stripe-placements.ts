/**
 * Prefetches the disks of whole stripes from the leader. No failure of it fails a put: the writer then stores replicas.
 *
 * Invariant: for each scheme, at most one batch is in flight and at most one is cached.
 */

import type { Scheme } from '../../../model/erasure/scheme.ts'
import { limits } from '../../../model/limits.ts'
import type { Env } from '../../../ports/env.ts'
import type { UploadOrder } from '../../body/upload-order.ts'
import { type Scope, sleep, withSignal } from '../../call/scope.ts'
import type { SpaceWaits } from '../../call/space-waits.ts'
import type { MetaCaller } from '../../meta/calls.ts'
import type { Target } from '../../transport/target.ts'
import type { WritePolicy } from '../replicas/write-policy.ts'

const batchStripes = 16
const freshMs = 2_000
/** How long the client believes that no stripe can be placed. */
const refusedMs = 1_000
/** Both times while there is little room. */
const tightMs = 100
const againMs = 200
/** Between a deletion and the next heartbeat, the leader may expect no room. */
const heartbeatMs = 1_500

/** A bucket's policy, and the replication factor that its stripes stand for. */
export interface StripeKind extends Scheme {
  readonly copies: number
}

type TargetSet = readonly Target[]

/** What all placements of a client know about full disks. */
interface Room {
  readonly space: SpaceWaits
  readonly order: UploadOrder
}

interface Offer {
  readonly sets: TargetSet[]
  /** The rest of the batch may not fit. */
  readonly isTight: boolean
  /** Full disks that the stripe lacks will have room. `needed`: its replicas would wait for that too. */
  readonly wait: 'needed' | 'optional' | undefined
}

interface Batch extends Offer {
  readonly untilMs: number
  readonly isRefusal: boolean
}

const keyOf = ({ k, m, copies }: StripeKind): string => `${k} ${m} ${copies}`

export class StripePlacements {
  readonly #clock: Env['clock']
  readonly #meta: MetaCaller
  readonly #writes: WritePolicy
  readonly #lifetime: AbortSignal
  readonly #room: Room
  readonly #batches = new Map<string, Batch>()
  readonly #fetching = new Map<string, Promise<void>>()
  #pausedUntilMs = 0
  /** The last offer that was worth a wait. */
  #expected = { isNeeded: false, untilMs: 0 }

  constructor({ clock }: Env, meta: MetaCaller, writes: WritePolicy, lifetime: Scope, room: Room) {
    this.#room = room
    this.#clock = clock
    this.#meta = meta
    this.#writes = writes
    this.#lifetime = lifetime.signal
  }

  /** No stripe is offered for this long. */
  pause(forMs: number): void {
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, this.#clock.monotonicMs() + forMs)
    this.#batches.clear()
  }

  /** The disks of the widest stripe that the cluster can hold. Its first disks also suit a narrower one. */
  async take(kind: StripeKind, signal: AbortSignal): Promise<TargetSet | undefined> {
    const startMs = this.#clock.monotonicMs()
    while (this.#clock.monotonicMs() >= this.#pausedUntilMs) {
      const batch = this.#batches.get(keyOf(kind))
      if (batch !== undefined && this.#clock.monotonicMs() < batch.untilMs) {
        if (batch.isRefusal) {
          if (await this.#waitsForRoom(batch, startMs, signal)) continue
          return undefined
        }
        const set = batch.sets.pop()
        if (batch.sets.length < batchStripes / 4) this.#fetch(kind).catch(() => undefined) // it never rejects
        if (set !== undefined && this.#writes.admits(set)) return set
        if (set !== undefined) continue
      }
      await withSignal(this.#fetch(kind), signal)
    }
    return undefined
  }

  /** A disk for the one member that is on none of `have`. `full` has refused it since `sinceMs`, and may get room. */
  async spare(
    kind: StripeKind,
    have: TargetSet,
    failed: readonly number[],
    signal: AbortSignal,
    full?: { readonly disk: number; readonly sinceMs: number },
  ): Promise<Target | undefined> {
    const others = have.map(({ disk }) => disk)
    let exclude = full === undefined ? failed : [...failed, full.disk]
    for (; ; exclude = failed) {
      const offer = await withSignal(this.#ask(kind, 1, exclude, others), signal)
      const spare = offer.sets[0]?.[0]
      if (spare !== undefined || full === undefined) return spare
      if (!(await this.#waitsForRoom(offer, full.sinceMs, signal))) return undefined
    }
  }

  /** Tells the leader that the stripe on these disks has failed its proof. It never rejects. */
  async reportDisproved(targets: TargetSet, signal: AbortSignal): Promise<void> {
    const request = { chunks: 1, copies: 1, chunkBytes: 1, disproved: targets.map(({ disk }) => disk) }
    await this.#meta.call('place', request, { signal }).catch(() => undefined) // the client has logged it
  }

  /** Sleeps, if the stripe may still wait for room. */
  async #waitsForRoom({ wait }: Offer, startMs: number, signal: AbortSignal): Promise<boolean> {
    const nowMs = this.#clock.monotonicMs()
    if (wait !== undefined) this.#expected = { isNeeded: wait === 'needed', untilMs: nowMs + heartbeatMs }
    const { isNeeded, untilMs } = this.#expected
    if (nowMs >= untilMs || !this.#room.space.stripeMayWait(startMs, isNeeded)) return false
    await sleep(this.#clock, againMs, signal)
    return true
  }

  #fetch(kind: StripeKind): Promise<void> {
    const key = keyOf(kind)
    const fetching =
      this.#fetching.get(key) ??
      this.#ask(kind, batchStripes, [], []).then((offer) => {
        const isRefusal = offer.sets.length === 0
        const forMs = offer.isTight ? tightMs : isRefusal ? refusedMs : freshMs
        this.#batches.set(key, { ...offer, isRefusal, untilMs: this.#clock.monotonicMs() + forMs })
        return void this.#fetching.delete(key)
      })
    this.#fetching.set(key, fetching)
    return fetching
  }

  async #ask({ k, m, copies }: StripeKind, chunks: number, failed: readonly number[], have: number[]): Promise<Offer> {
    const exclude = [...new Set([...this.#writes.avoided(), ...failed])]
    const stripe = { data: k, parity: m }
    const request = { chunks, copies, chunkBytes: limits.chunkBytesDefault, exclude, have, knowsMachines: true, stripe }
    // The replicas then meet the same error, and report it.
    const reply = await this.#meta.call('place', request, { signal: this.#lifetime }).catch(() => undefined)
    if (reply === undefined) return { sets: [], isTight: false, wait: undefined }
    const { roomBytes, isShortOfSpace, reclaiming, full } = reply
    this.#room.space.isShort = isShortOfSpace
    this.#room.order.report(roomBytes)
    const targets = new Map(reply.disks.map((target) => [target.disk, target]))
    return {
      sets: reply.placements.map(({ disks }) => disks.flatMap((disk) => targets.get(disk) ?? [])),
      isTight: reclaiming > 0 || roomBytes < chunks * k * limits.chunkBytesDefault,
      wait: reclaiming === 0 ? undefined : full > 0 ? 'needed' : 'optional',
    }
  }
}
