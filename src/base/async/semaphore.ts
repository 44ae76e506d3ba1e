/**
 * A FIFO counting semaphore. A small request never overtakes a large one, so no waiter starves. An aborted waiter
 * leaves the queue and rejects with an `AbortError`.
 *
 * Invariant: held plus free permits equals the total. Free permits are negative when overdrawn.
 */

import { assert } from '../assert.ts'
import { abortErrorFor, WaitQueue } from './wait-queue.ts'

/** Releases the permits. Further calls do nothing. */
export type Release = () => void

export class Semaphore {
  readonly #total: number
  #left: number
  /** Created on first contention, because keyed locks create a semaphore for each operation. */
  #waiters: WaitQueue<Release> | undefined

  constructor(permits: number) {
    assert(Number.isSafeInteger(permits) && permits > 0, 'a semaphore has permits')
    this.#total = permits
    this.#left = permits
  }

  get waiting(): number {
    return this.#waiters?.length ?? 0
  }

  /** Nobody holds a permit. */
  get isIdle(): boolean {
    return this.#left === this.#total
  }

  /** Takes one permit immediately; undefined when none is free or others wait. */
  tryAcquire(): Release | undefined {
    return this.waiting === 0 ? this.#tryTake(1) : undefined
  }

  /** Takes one permit even if none is free. Waiters are served only after the overdraft is repaid. */
  overdraw(): Release {
    return this.#take(1)
  }

  /** Resolves to the release function when `count` (at most the total) permits are free. */
  acquire(count = 1, signal?: AbortSignal): Promise<Release> {
    assert(count > 0 && count <= this.#total, 'permits asked for are between 1 and the total')
    const release = this.waiting > 0 || signal?.aborted ? undefined : this.#tryTake(count)
    return release === undefined ? this.#queue().acquire(count, signal) : Promise.resolve(release)
  }

  #queue(): WaitQueue<Release> {
    this.#waiters ??= new WaitQueue((count) => this.#tryTake(count), abortErrorFor('a permit'))
    return this.#waiters
  }

  #tryTake(count: number): Release | undefined {
    return count <= this.#left ? this.#take(count) : undefined
  }

  #take(count: number): Release {
    this.#left -= count
    let held = true
    return () => {
      if (!held) return
      held = false
      this.#left += count
      this.#waiters?.serve()
    }
  }
}
