/**
 * Prefetches the disks of whole stripes from the leader. No failure of it fails a put: the writer then stores replicas.
 *
 * Invariant: for each scheme, at most one batch is in flight and at most one is cached.
 */

import type { Scheme } from '../../../model/erasure/scheme.ts'
import { limits } from '../../../model/limits.ts'
import type { Env } from '../../../ports/env.ts'
import { type Scope, withSignal } from '../../call/scope.ts'
import type { MetaCaller } from '../../meta/calls.ts'
import type { Target } from '../../transport/target.ts'
import type { WritePolicy } from '../replicas/write-policy.ts'

const batchStripes = 16
const freshMs = 2_000
/** How long the client believes that no stripe can be placed. */
const refusedMs = 1_000

/** A bucket's policy, and the replication factor that its stripes stand for. */
export interface StripeKind extends Scheme {
  readonly copies: number
}

type TargetSet = readonly Target[]

interface Batch {
  readonly sets: TargetSet[]
  readonly untilMs: number
  readonly isRefusal: boolean
}

const keyOf = ({ k, m, copies }: StripeKind): string => `${k} ${m} ${copies}`

export class StripePlacements {
  readonly #clock: Env['clock']
  readonly #meta: MetaCaller
  readonly #writes: WritePolicy
  readonly #lifetime: AbortSignal
  readonly #batches = new Map<string, Batch>()
  readonly #fetching = new Map<string, Promise<void>>()
  #pausedUntilMs = 0

  constructor({ clock }: Env, meta: MetaCaller, writes: WritePolicy, lifetime: Scope) {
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
    while (this.#clock.monotonicMs() >= this.#pausedUntilMs) {
      const batch = this.#batches.get(keyOf(kind))
      if (batch !== undefined && this.#clock.monotonicMs() < batch.untilMs) {
        if (batch.isRefusal) return undefined
        const set = batch.sets.pop()
        if (batch.sets.length < batchStripes / 4) this.#fetch(kind).catch(() => undefined) // it never rejects
        if (set !== undefined && this.#writes.admits(set)) return set
        if (set !== undefined) continue
      }
      await withSignal(this.#fetch(kind), signal)
    }
    return undefined
  }

  /** A disk for the one member that is on none of `have`. */
  async spare(
    kind: StripeKind,
    have: TargetSet,
    failed: readonly number[],
    signal: AbortSignal,
  ): Promise<Target | undefined> {
    const sets = await withSignal(
      this.#ask(
        kind,
        1,
        failed,
        have.map(({ disk }) => disk),
      ),
      signal,
    )
    return sets[0]?.[0]
  }

  #fetch(kind: StripeKind): Promise<void> {
    const key = keyOf(kind)
    const fetching =
      this.#fetching.get(key) ??
      this.#ask(kind, batchStripes, [], []).then((sets) => {
        const isRefusal = sets.length === 0
        this.#batches.set(key, {
          sets,
          isRefusal,
          untilMs: this.#clock.monotonicMs() + (isRefusal ? refusedMs : freshMs),
        })
        return void this.#fetching.delete(key)
      })
    this.#fetching.set(key, fetching)
    return fetching
  }

  async #ask(
    { k, m, copies }: StripeKind,
    chunks: number,
    failed: readonly number[],
    have: number[],
  ): Promise<TargetSet[]> {
    const exclude = [...new Set([...this.#writes.avoided(), ...failed])]
    const stripe = { data: k, parity: m }
    const request = { chunks, copies, chunkBytes: limits.chunkBytesDefault, exclude, have, knowsMachines: true, stripe }
    // The replicas then meet the same error, and report it.
    const reply = await this.#meta.call('place', request, { signal: this.#lifetime }).catch(() => undefined)
    const targets = new Map(reply?.disks.map((target) => [target.disk, target]))
    return reply?.placements.map(({ disks }) => disks.flatMap((disk) => targets.get(disk) ?? [])) ?? []
  }
}
