/**
 * A limit on bytes in memory, shared by a client's concurrent calls. Waiters are served FIFO, so that small chunks
 * cannot starve a large one. A request above the whole budget runs alone.
 *
 * Invariant: every resolved `take` is followed by exactly one `release` of the same size.
 */

import { assert } from '../../base/assert.ts'
import { WaitQueue } from '../../base/async/wait-queue.ts'
import { abortReason } from './scope.ts'

export class ByteBudget {
  readonly #max: number
  #used = 0
  readonly #waiters = new WaitQueue((bytes) => this.#tryAdd(bytes), abortReason)

  constructor(max: number) {
    this.#max = max
  }

  #tryAdd(bytes: number): true | undefined {
    if (this.#used > 0 && this.#used + bytes > this.#max) return undefined
    this.#used += bytes
    return true
  }

  /** Succeeds only when the bytes fit and nobody is waiting. */
  tryTake(bytes: number): boolean {
    return this.#waiters.tryAcquire(bytes) === true
  }

  /** Resolves when the bytes are taken; rejects with the signal's reason. */
  take(bytes: number, signal: AbortSignal): Promise<unknown> {
    return this.#waiters.acquire(bytes, signal)
  }

  release(bytes: number): void {
    assert(bytes <= this.#used, 'no more bytes are released than were taken')
    this.#used -= bytes
    this.#waiters.serve()
  }
}
