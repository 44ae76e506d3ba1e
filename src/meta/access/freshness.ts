/**
 * Tells whether this node's copy of the users and policies is recent enough to decide a call.
 *
 * A call is allowed only by a state that passed a barrier within `freshMs`, so a revocation also stops calls on a node
 * that is cut off. A call is refused only after a barrier that began after its arrival, because clients never retry a
 * refusal. All waiting calls share one barrier, and barriers are spaced, so wrong keys cannot load Raft.
 */

import type { Clock } from '../../ports/clock.ts'

const freshMs = 2_000
/** From this age on, a call starts a barrier without waiting for it, so that a busy node never has to wait. */
const renewMs = 1_000
/** The least time between the starts of two barriers. */
const spacingMs = 20

export class Freshness {
  readonly #clock: Clock
  readonly #barrier: () => Promise<void>
  /** When the latest successful barrier began. */
  #confirmedMs = Number.NEGATIVE_INFINITY
  #startedMs = Number.NEGATIVE_INFINITY
  #running = 0
  /** The barrier that has not begun yet. */
  #next: Promise<void> | undefined

  constructor(clock: Clock, barrier: () => Promise<void>) {
    this.#clock = clock
    this.#barrier = barrier
  }

  /** An upper bound on how far the state lags. Renews the bound in the background when that is due. */
  ageMs(): number {
    const ageMs = this.#clock.monotonicMs() - this.#confirmedMs
    // A failure shows as a growing age.
    if (ageMs >= renewMs && this.#running === 0 && this.#next === undefined) this.confirm().catch(() => undefined)
    return ageMs
  }

  isFresh(): boolean {
    return this.ageMs() < freshMs
  }

  /** Resolves when everything committed before this call is applied here. Rejects like the barrier. */
  confirm(): Promise<void> {
    this.#next ??= this.#due().then(() => this.#run())
    return this.#next
  }

  #due(): Promise<void> {
    const waitMs = this.#startedMs + spacingMs - this.#clock.monotonicMs()
    return waitMs <= 0 ? Promise.resolve() : new Promise((resolve) => this.#clock.after(waitMs, resolve))
  }

  async #run(): Promise<void> {
    const startedMs = this.#clock.monotonicMs()
    this.#startedMs = startedMs
    this.#next = undefined
    this.#running++
    try {
      await this.#barrier()
      this.#confirmedMs = Math.max(this.#confirmedMs, startedMs)
    } finally {
      this.#running--
    }
  }
}
