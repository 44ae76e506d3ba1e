/**
 * Counted permits, given out first come first served: bounds how much of something runs at once.
 *
 * A waiter that asks for many permits is not overtaken by one that asks for few, so nobody starves.
 * Invariants: permits out plus permits left (fewer than none when overdrawn) equals the count; a release function acts once.
 * Waiting may be aborted by a signal: the promise rejects with an `AbortError` and the waiter leaves the queue.
 */

import { assert } from '../assert.ts'
import { abortErrorFor, WaitQueue } from './wait-queue.ts'

/** Gives the permits back; further calls do nothing. */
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

  /** Waiters in the queue. */
  get waiting(): number {
    return this.#waiters?.length ?? 0
  }

  /** Nobody holds a permit. */
  get isIdle(): boolean {
    return this.#left === this.#total
  }

  /** One permit at once, or undefined when none is free or others wait. */
  tryAcquire(): Release | undefined {
    return this.waiting === 0 ? this.#tryTake(1) : undefined
  }

  /** One permit at once, also when none is left: then that many more come back before the next one is given out. */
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
