/**
 * One timer for many things that wait, each with a time of its own: it is set for the first that is due, so that what ends before costs no
 * timer. Whoever has the things sees to those that are due.
 */

import type { Timer, TimerClock } from './pause-aware-clock.ts'

export class FirstDue {
  readonly #clock: TimerClock
  readonly #look: (nowMs: number) => number
  #timer: Timer | undefined
  #dueMs = Number.POSITIVE_INFINITY
  #stopped = false

  /** `look` sees to what is due at `nowMs` of the monotonic clock, and gives when the next one is; infinite: none. */
  constructor(clock: TimerClock, look: (nowMs: number) => number) {
    this.#clock = clock
    this.#look = look
  }

  /** Something is due at `dueMs` of the monotonic clock. */
  watch(dueMs: number): void {
    if (this.#stopped || dueMs >= this.#dueMs) return
    this.#timer?.cancel()
    this.#dueMs = dueMs
    this.#timer = this.#clock.after(Math.max(0, dueMs - this.#clock.monotonicMs()), () => {
      this.#dueMs = Number.POSITIVE_INFINITY
      this.watch(this.#look(this.#clock.monotonicMs()))
    })
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }
}
