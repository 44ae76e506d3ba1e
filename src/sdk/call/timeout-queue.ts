/**
 * Times out many items with one timer, because a timer per short read would cost more than the read.
 *
 * All items share one timeout, so arrival order is deadline order. Pending input is handled before any item expires.
 * After a process pause (SIGSTOP, suspend) every item's timeout restarts.
 *
 * Invariant: an item expires at most once per `watch`, and never after `forget`.
 */

import { afterDetectingPause, afterPendingInput } from '../../base/async/pause-aware-clock.ts'
import { ChurnMap } from '../../base/churn-map.ts'
import type { Clock, Timer } from '../../ports/clock.ts'

/** A timer this late means that the process was paused. */
const pauseMs = 100

export class TimeoutQueue<T> {
  readonly #clock: Clock
  readonly #timeoutMs: () => number
  readonly #onTimeout: (item: T) => void
  /** When each was watched, oldest first. */
  readonly #sinceMs = new ChurnMap<T, number>()
  #timer: Timer | undefined

  constructor(clock: Clock, timeoutMs: () => number, onTimeout: (item: T) => void) {
    this.#clock = clock
    this.#timeoutMs = timeoutMs
    this.#onTimeout = onTimeout
  }

  /** Starts or restarts the item's timeout. */
  watch(item: T): void {
    this.#sinceMs.delete(item)
    this.#sinceMs.set(item, this.#clock.monotonicMs())
    if (this.#timer === undefined) this.#arm(this.#timeoutMs())
  }

  forget(item: T): void {
    this.#sinceMs.delete(item)
  }

  #arm(delayMs: number): void {
    this.#timer = afterDetectingPause(this.#clock, delayMs, pauseMs, (late) =>
      afterPendingInput(this.#clock, () => this.#expire(late)),
    )
  }

  #expire(late: boolean): void {
    const nowMs = this.#clock.monotonicMs()
    if (late) for (const item of this.#sinceMs.keys()) this.#sinceMs.set(item, nowMs)
    const timeoutMs = this.#timeoutMs()
    const expired: T[] = []
    for (const [item, sinceMs] of this.#sinceMs) {
      if (nowMs - sinceMs < timeoutMs) break
      expired.push(item)
    }
    for (const item of expired) {
      if (this.#sinceMs.delete(item)) this.#onTimeout(item)
    }
    this.#timer = undefined
    const [oldestMs] = this.#sinceMs.values()
    if (oldestMs !== undefined) this.#arm(Math.max(0, timeoutMs - (nowMs - oldestMs)))
  }

  close(): void {
    this.#sinceMs.clear()
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
