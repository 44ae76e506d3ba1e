/**
 * Detects pauses of this process (SIGSTOP, a suspended laptop, an overloaded event loop), so that timeouts do not blame a peer for them.
 *
 * After a pause, timers fire before the replies that wait in the sockets are read. A timer that fires more than `pauseMs` late
 * indicates a pause. A timeout then either restarts (`afterDetectingPause`) or leaves the pause out (`PauseAwareClock`).
 */

import type { DelayClock } from '../delay/observed-delay.ts'

/** The part of the clock port that timers need; `base` may not import ports. */
export interface TimerClock extends DelayClock {
  after(delayMs: number, handler: () => void): Timer
  turn?(handler: () => void): void
}

export interface Timer {
  cancel(): void
}

/** Like `clock.after`, and tells `handler` whether the timer fired more than `pauseMs` late. */
export function afterDetectingPause(
  clock: TimerClock,
  delayMs: number,
  pauseMs: number,
  handler: (paused: boolean) => void,
): Timer {
  const dueMs = clock.monotonicMs() + delayMs
  return clock.after(delayMs, () => handler(clock.monotonicMs() - dueMs > pauseMs))
}

/** Calls `handler` after the input that has already arrived was handled. */
export function afterPendingInput(clock: TimerClock, handler: () => void): void {
  if (clock.turn === undefined) handler()
  else clock.turn(handler)
}

/**
 * A clock that stops while the process is paused. Its timers poll every `pollMs`, and at most `pollMs + pauseMs` count between two
 * readings. Time therefore still advances in a process that always lags, and every timer fires in the end.
 */
export class PauseAwareClock {
  readonly #clock: TimerClock
  readonly #pollMs: number
  readonly #pauseMs: number
  #nowMs = 0
  #seenMs: number

  constructor(clock: TimerClock, pollMs = 500, pauseMs = 100) {
    this.#clock = clock
    this.#pollMs = pollMs
    this.#pauseMs = pauseMs
    this.#seenMs = clock.monotonicMs()
  }

  /** Measures a duration correctly only while a timer of this clock runs. */
  monotonicMs(): number {
    const seenMs = this.#clock.monotonicMs()
    this.#nowMs += Math.min(seenMs - this.#seenMs, this.#pollMs + this.#pauseMs)
    this.#seenMs = seenMs
    return this.#nowMs
  }

  after(delayMs: number, handler: () => void): Timer {
    const dueMs = this.monotonicMs() + delayMs
    let isCancelled = false
    let timer: Timer
    const wait = (leftMs: number): void => {
      timer = this.#clock.after(Math.min(leftMs, this.#pollMs), () => afterPendingInput(this.#clock, poll))
    }
    const poll = (): void => {
      if (isCancelled) return
      const leftMs = dueMs - this.monotonicMs()
      if (leftMs > 0) wait(leftMs)
      else handler()
    }
    wait(delayMs)
    return {
      cancel: () => {
        isCancelled = true
        timer.cancel()
      },
    }
  }
}
