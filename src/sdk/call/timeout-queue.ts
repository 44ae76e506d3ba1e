/**
 * Notices what waits too long, with one timer for everything that has the same patience.
 *
 * Why: a timer for each of thousands of short reads costs more than it watches over. With one patience for all, the one
 * that was watched first is due first, so the order of arrival is the order of the deadlines. What has arrived here and
 * was not looked at yet is no lapse: the timer lets it be handled first, and after a standstill of this process
 * (SIGSTOP, a laptop asleep) everything is given its time anew.
 *
 * Invariant: an item lapses once for each `watch`, and never after `forget`.
 */

import { afterDetectingPause, afterPendingInput } from '../../base/async/pause-aware-clock.ts'
import { PassingMap } from '../../base/churn-map.ts'
import type { Clock, Timer } from '../../ports/clock.ts'

/** A timer this late says that this process stood still. */
const standstillMs = 100

export class Lapses<T> {
  readonly #clock: Clock
  readonly #patienceMs: () => number
  readonly #onLapse: (item: T) => void
  /** When each was watched, oldest first. */
  readonly #sinceMs = new PassingMap<T, number>()
  #timer: Timer | undefined

  constructor(clock: Clock, patienceMs: () => number, onLapse: (item: T) => void) {
    this.#clock = clock
    this.#patienceMs = patienceMs
    this.#onLapse = onLapse
  }

  /** Counts the item's time from now on. */
  watch(item: T): void {
    this.#sinceMs.delete(item)
    this.#sinceMs.set(item, this.#clock.monotonicMs())
    if (this.#timer === undefined) this.#arm(this.#patienceMs())
  }

  forget(item: T): void {
    this.#sinceMs.delete(item)
  }

  #arm(delayMs: number): void {
    this.#timer = afterDetectingPause(this.#clock, delayMs, standstillMs, (late) =>
      afterPendingInput(this.#clock, () => this.#look(late)),
    )
  }

  #look(late: boolean): void {
    const nowMs = this.#clock.monotonicMs()
    if (late) for (const item of this.#sinceMs.keys()) this.#sinceMs.set(item, nowMs)
    const patienceMs = this.#patienceMs()
    const lapsed: T[] = []
    for (const [item, sinceMs] of this.#sinceMs) {
      if (nowMs - sinceMs < patienceMs) break
      lapsed.push(item)
    }
    for (const item of lapsed) {
      if (this.#sinceMs.delete(item)) this.#onLapse(item)
    }
    this.#timer = undefined
    const [oldestMs] = this.#sinceMs.values()
    if (oldestMs !== undefined) this.#arm(Math.max(0, patienceMs - (nowMs - oldestMs)))
  }

  /** Forgets everything; nothing lapses any more. */
  close(): void {
    this.#sinceMs.clear()
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
