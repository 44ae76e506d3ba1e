/**
 * A FIFO queue of callers that wait for capacity: permits, bytes or memory. The owner keeps the capacity and bounds the queue's length.
 *
 * Invariants: a small request never overtakes a large one, so no waiter starves. An aborted waiter leaves at once and acquires nothing.
 */

import { LinkedQueue } from '../linked-queue.ts'
import { onAbort } from './on-abort.ts'

type ErrorOf = (signal: AbortSignal) => Error

interface Waiter<T> {
  readonly amount: number
  readonly resolve: (grant: T) => void
  readonly stopListening: (() => void) | undefined
}

/** Returns a function that makes the `AbortError` of a wait for `what`. */
export function abortErrorFor(what: string): () => Error {
  return () => Object.assign(new Error(`waiting for ${what} was aborted`), { name: 'AbortError' })
}

export class WaitQueue<T> {
  readonly #waiters = new LinkedQueue<Waiter<T>>()
  readonly #tryAcquire: (amount: number) => T | undefined
  readonly #errorOf: ErrorOf

  /** `tryAcquire` takes capacity, or returns undefined if too little is free. `errorOf` makes the error of an aborted wait. */
  constructor(tryAcquire: (amount: number) => T | undefined, errorOf: ErrorOf = abortErrorFor('capacity')) {
    this.#tryAcquire = tryAcquire
    this.#errorOf = errorOf
  }

  get length(): number {
    return this.#waiters.length
  }

  /** Acquires at once. Returns undefined if too little is free or other callers wait. */
  tryAcquire(amount: number): T | undefined {
    return this.#waiters.length === 0 ? this.#tryAcquire(amount) : undefined
  }

  /** Resolves when `amount` is acquired. Rejects if `signal` aborts first. */
  acquire(amount: number, signal?: AbortSignal): Promise<T> {
    if (signal?.aborted) return Promise.reject(this.#errorOf(signal))
    const grant = this.tryAcquire(amount)
    return grant === undefined ? this.wait(amount, signal) : Promise.resolve(grant)
  }

  /** Joins the queue. Call it only after `tryAcquire` failed, with a signal that has not aborted. */
  wait(amount: number, signal?: AbortSignal): Promise<T> {
    return new Promise((resolve, reject) => {
      const stopListening =
        signal &&
        onAbort(signal, () => {
          this.#waiters.remove(place)
          this.serve()
          reject(this.#errorOf(signal))
        })
      const place = this.#waiters.push({ amount, resolve, stopListening })
    })
  }

  /** Grants waiters in order until one does not fit. The owner calls this whenever it frees capacity. */
  serve(): void {
    for (let first = this.#waiters.peek(); first !== undefined; first = this.#waiters.peek()) {
      const grant = this.#tryAcquire(first.amount)
      if (grant === undefined) return
      this.#waiters.shift()
      first.stopListening?.()
      first.resolve(grant)
    }
  }
}
