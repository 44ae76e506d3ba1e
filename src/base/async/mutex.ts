/** A FIFO mutex. It is not re-entrant: a holder that acquires it again deadlocks. */

import { type Release, Semaphore } from './semaphore.ts'

export class Mutex {
  readonly #semaphore = new Semaphore(1)

  get isLocked(): boolean {
    return !this.#semaphore.isIdle
  }

  /** Resolves to the release function when the lock is free. */
  acquire(signal?: AbortSignal): Promise<Release> {
    return this.#semaphore.acquire(1, signal)
  }

  /** Runs `work` under the lock, and releases the lock even if `work` throws. */
  async run<T>(work: () => Promise<T> | T, signal?: AbortSignal): Promise<T> {
    const release = await this.#semaphore.acquire(1, signal)
    try {
      return await work()
    } finally {
      release()
    }
  }
}
