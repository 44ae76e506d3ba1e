/**
 * Drives Raft's ticks from the monotonic clock, without drift. Missed ticks are skipped, so that a paused process does
 * not mistake its pause for leader silence. After a late timer, pending messages are processed before the tick.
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
