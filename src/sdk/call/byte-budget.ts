/**
 * A bound on bytes in memory, shared by everything one client does at once.
 *
 * Waiters are served in order, so that a large chunk is not starved by small ones. A request above the whole budget
 * is let through alone: bounded and slow is better than never.
 *
 * Invariant: every `take` that resolved is followed by exactly one `release` of as many bytes.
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

  /** Takes at once when there is room and nobody waits. */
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
