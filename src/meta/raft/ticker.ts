/**
 * The ticks of Raft: one call a tick, by the monotonic clock.
 *
 * Rules: ticks that were missed are not made up for (a process that was paused must not see its whole pause as silence of
 * the leader); after a late timer, what arrived meanwhile is heard before the tick. Small delays do not add up.
 */

import type { Clock, Timer } from '../../ports/clock.ts'

export class Ticker {
  readonly #clock: Clock
  readonly #tickMs: number
  readonly #onTick: () => void
  #timer: Timer | undefined
  #dueMs = 0
  #deferred = false

  constructor(clock: Clock, tickMs: number, onTick: () => void) {
    this.#clock = clock
    this.#tickMs = tickMs
    this.#onTick = onTick
  }

  start(): void {
    this.#dueMs = this.#clock.monotonicMs() + this.#tickMs
    this.#arm()
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  #arm(): void {
    const delayMs = Math.max(0, this.#dueMs - this.#clock.monotonicMs())
    this.#timer = this.#clock.after(delayMs, () => this.#fire())
  }

  #fire(): void {
    const nowMs = this.#clock.monotonicMs()
    const lateMs = nowMs - this.#dueMs
    if (lateMs > this.#tickMs && !this.#deferred) {
      this.#deferred = true
      this.#timer = this.#clock.after(0, () => this.#fire())
      return
    }
    this.#deferred = false
    this.#dueMs = lateMs > this.#tickMs ? nowMs + this.#tickMs : this.#dueMs + this.#tickMs
    this.#arm()
    this.#onTick()
  }
}
