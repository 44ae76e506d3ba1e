/**
 * Reports that a peer has shown no activity for a time.
 *
 * Activity only records a timestamp, so frequent activity costs no timers. Invariant: no callback runs after `cancel`, or while
 * `isWaiting` returns false.
 */

import { extensionMs } from './peer-timeout.ts'
import { afterDetectingPause, type Timer, type TimerClock } from './pause-aware-clock.ts'

export interface IdleTimerOptions {
  readonly timeoutMs: number
  /** Called once for each `start` or `checkAfter`, with the time since the last activity. */
  readonly onIdle: (idleMs: number) => void
  /** A timer that is later than this indicates a process pause, which restarts the count. By default a pause counts as idle time. */
  readonly pauseMs?: number
  /** If this returns false at a check, the timer rests until the next `start`. Short operations can so share one timer. */
  readonly isWaiting?: () => boolean
  /** Returns true if there was activity since its last call, such as part of a large message. Called at each check. */
  readonly poll?: () => boolean
  /** The longest time between two checks. */
  readonly pollMs?: number
  /** Extends the timeout by the allowance for observed delay. */
  readonly allowsDelay?: boolean
}

export class IdleTimer {
  /** A new value applies from the next check. */
  timeoutMs: number
  readonly #clock: TimerClock
  readonly #options: IdleTimerOptions
  #activeMs = 0
  #timer: Timer | undefined

  constructor(clock: TimerClock, options: IdleTimerOptions) {
    this.#clock = clock
    this.#options = options
    this.timeoutMs = options.timeoutMs
  }

  /** Counts from now, and starts the timer if it is not running. */
  start(): void {
    this.touch()
    if (this.#timer === undefined) this.checkAfter(this.timeoutMs)
  }

  /** Records activity. */
  touch(): void {
    this.#activeMs = this.#clock.monotonicMs()
  }

  cancel(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  /** Schedules the next check without restarting the count. `onIdle` calls this to wait longer. */
  checkAfter(delayMs: number): void {
    const { pollMs = delayMs, pauseMs = Number.POSITIVE_INFINITY } = this.#options
    this.#timer = afterDetectingPause(this.#clock, Math.min(delayMs, pollMs), pauseMs, (paused) => this.#check(paused))
  }

  #check(paused: boolean): void {
    this.#timer = undefined
    const { isWaiting, poll, onIdle, allowsDelay } = this.#options
    if (isWaiting?.() === false) return
    const nowMs = this.#clock.monotonicMs()
    if (poll?.() === true || paused) this.#activeMs = nowMs
    const idleMs = nowMs - this.#activeMs
    const overdueMs = idleMs - this.timeoutMs
    const waitMs = overdueMs >= 0 && allowsDelay === true ? extensionMs(this.#clock, overdueMs) : -overdueMs
    if (waitMs > 0) this.checkAfter(waitMs)
    else onIdle(idleMs)
  }
}
