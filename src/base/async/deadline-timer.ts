/** One timer for many deadlines. It is set for the earliest, so work that finishes in time costs no timer. */

import type { Timer, TimerClock } from './pause-aware-clock.ts'

export class DeadlineTimer {
  readonly #clock: TimerClock
  readonly #onDue: (nowMs: number) => number
  #timer: Timer | undefined
  #dueMs = Number.POSITIVE_INFINITY
  #stopped = false

  /** `onDue` handles the items due at `nowMs` (monotonic) and returns the next deadline, or infinity. */
  constructor(clock: TimerClock, onDue: (nowMs: number) => number) {
    this.#clock = clock
    this.#onDue = onDue
  }

  /** Registers a deadline on the monotonic clock. */
  watch(dueMs: number): void {
    if (this.#stopped || dueMs >= this.#dueMs) return
    this.#timer?.cancel()
    this.#dueMs = dueMs
    this.#timer = this.#clock.after(Math.max(0, dueMs - this.#clock.monotonicMs()), () => {
      this.#dueMs = Number.POSITIVE_INFINITY
      this.watch(this.#onDue(this.#clock.monotonicMs()))
    })
  }

  /** Forgets all deadlines. */
  clear(): void {
    this.#timer?.cancel()
    this.#dueMs = Number.POSITIVE_INFINITY
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }
}
