/**
 * Drives Raft's ticks from the monotonic clock, without drift. Missed ticks are skipped, so that a paused process does
 * not mistake its pause for leader silence. After a late timer, pending messages are processed before the tick.
 *
 * An idle node sleeps through several ticks and gets them together: when its timer fires, or before its next message.
 * Invariant: no tick is delivered before its time.
 */

import type { Clock, Timer } from '../../ports/clock.ts'

export class Ticker {
  readonly #clock: Clock
  readonly #tickMs: number
  readonly #onTicks: (count: number) => void
  readonly #ticksUntilDue: () => number
  #timer: Timer | undefined
  #isRunning = false
  /** The time of the last tick that was delivered or skipped. */
  #lastMs = 0
  /** The timer fires this many ticks after `#lastMs`. */
  #planned = 1
  #deferred = false

  constructor(clock: Clock, tickMs: number, onTicks: (count: number) => void, ticksUntilDue: () => number = () => 1) {
    this.#clock = clock
    this.#tickMs = tickMs
    this.#onTicks = onTicks
    this.#ticksUntilDue = ticksUntilDue
  }

  start(): void {
    this.#isRunning = true
    this.#lastMs = this.#clock.monotonicMs()
    this.#arm(1)
  }

  stop(): void {
    this.#isRunning = false
    this.#timer?.cancel()
  }

  /** Delivers the ticks that were slept through. Call before a message, so that they do not count as silence after it. */
  catchUp(): void {
    if (this.#planned === 1) return
    const count = Math.min(this.#elapsedTicks(), this.#planned - 1)
    if (count === 0) return
    this.#lastMs += count * this.#tickMs
    this.#planned -= count
    this.#onTicks(count)
  }

  /** Moves the timer if `ticksUntilDue` has changed. Returns the ticks that were slept through and are now skipped. */
  replan(): number {
    const ticks = this.#ticksUntilDue()
    if (ticks === this.#planned || this.#deferred) return 0
    // Ticks that are overdue now precede the event that changed the plan, so they must not count after it.
    const elapsed = this.#elapsedTicks()
    const slept = Math.min(elapsed, this.#planned - 1)
    this.#lastMs += elapsed * this.#tickMs
    this.#arm(ticks)
    return slept
  }

  #elapsedTicks(): number {
    return Math.max(0, Math.floor((this.#clock.monotonicMs() - this.#lastMs) / this.#tickMs))
  }

  #arm(ticks: number): void {
    if (!this.#isRunning) return
    this.#timer?.cancel()
    this.#planned = ticks
    const delayMs = Math.max(0, this.#lastMs + ticks * this.#tickMs - this.#clock.monotonicMs())
    this.#timer = this.#clock.after(delayMs, () => this.#fire())
  }

  #fire(): void {
    const nowMs = this.#clock.monotonicMs()
    const count = this.#planned
    const dueMs = this.#lastMs + count * this.#tickMs
    const isLate = nowMs - dueMs > this.#tickMs
    if (isLate && !this.#deferred) {
      this.#deferred = true
      this.#timer = this.#clock.after(0, () => this.#fire())
      return
    }
    this.#deferred = false
    this.#lastMs = isLate ? nowMs : dueMs
    this.#planned = 1
    this.#onTicks(count)
    this.#arm(this.#ticksUntilDue())
  }
}
