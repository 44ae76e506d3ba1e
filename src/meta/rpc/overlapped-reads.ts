/**
 * Reads the state while the read barrier waits for the other members.
 *
 * The early result is used only if nothing was applied until the barrier passed. A read after the barrier would then see
 * the same state, so the result is linearizable. Otherwise the read runs again.
 */

import type { Clock } from '../../ports/clock.ts'

export class OverlappedReads {
  readonly #clock: Pick<Clock, 'turn'>
  readonly #appliedIndex: () => number
  #waiting = 0

  constructor(clock: Pick<Clock, 'turn'>, appliedIndex: () => number) {
    this.#clock = clock
    this.#appliedIndex = appliedIndex
  }

  /** Settles like a call of `read` after `barrier`. `read` must have no side effects. */
  async after<T>(barrier: Promise<void>, read: () => Promise<T>): Promise<T> {
    let early: Promise<T> | undefined
    let earlyIndex = -1
    let isOver = false
    const readEarly = (): void => {
      // A busy node has other work meanwhile, and would often read twice.
      if (isOver || this.#waiting > 1) return
      earlyIndex = this.#appliedIndex()
      early = read()
      early.catch(() => undefined) // reported below, if it is still valid
    }
    if (++this.#waiting === 1) {
      // The barrier's messages leave first.
      if (this.#clock.turn === undefined) readEarly()
      else this.#clock.turn(readEarly)
    }
    try {
      await barrier
    } finally {
      isOver = true
      this.#waiting--
    }
    return early !== undefined && earlyIndex === this.#appliedIndex() ? early : read()
  }
}
