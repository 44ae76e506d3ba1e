/**
 * Decides how long a client's writes wait on full disks. They wait while the cluster says that it is reclaiming space, so
 * writers slow down to the rate of reclamation.
 */

import type { Clock } from '../../ports/clock.ts'

/** Reclamation counts as stuck if the client stores no chunk for this long. */
const stuckMs = 120_000
/** The wait for a replica that the write concern does not need. Repair makes it otherwise. */
const optionalReplicaMs = 5000
/** After a chunk went without such a replica, none waits for this long: one small disk must not set the pace. */
const withoutMs = 30_000
/** Longer than the pause between two requests of a waiting write. */
const blockedMs = 500

export class SpaceWaits {
  /** A disk is short of space, as last reported by the leader. */
  isShort = false
  readonly #clock: Clock
  #storedMs = Number.NEGATIVE_INFINITY
  #blockedMs = Number.NEGATIVE_INFINITY
  #withoutMs = Number.NEGATIVE_INFINITY
  #withoutStripeMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** A chunk met its write concern. */
  stored(): void {
    this.#storedMs = this.#clock.monotonicMs()
  }

  /** A write cannot meet its concern for lack of space, and no reclamation is under way that would help. */
  blocked(): void {
    this.#blockedMs = this.#clock.monotonicMs()
  }

  /** A chunk gets fewer replicas than it wants, because a disk stays full. */
  wentWithout(): void {
    this.#withoutMs = this.#clock.monotonicMs()
  }

  get isBlocked(): boolean {
    return this.#clock.monotonicMs() - this.#blockedMs < blockedMs
  }

  /** True if a write that began at `startMs` may still wait for a replica whose space is being reclaimed. */
  mayWait(startMs: number, isNeeded: boolean): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (isNeeded) return nowMs - Math.max(startMs, this.#storedMs) < stuckMs
    return nowMs - startMs < optionalReplicaMs && nowMs - this.#withoutMs >= withoutMs
  }

  /** The same for the room of a stripe. `isNeeded`: its replicas would wait too. Otherwise it counts as an optional one. */
  stripeMayWait(startMs: number, isNeeded: boolean): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (isNeeded) return this.mayWait(startMs, true)
    if (nowMs - this.#withoutStripeMs < withoutMs) return false
    const mayWait = nowMs - startMs < optionalReplicaMs
    if (!mayWait) this.#withoutStripeMs = nowMs
    return mayWait
  }
}
