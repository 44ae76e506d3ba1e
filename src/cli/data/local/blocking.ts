/**
 * Decides when a transfer may use blocking file calls.
 *
 * A call through Node's thread pool costs ten times the system call, and a small file needs several. But blocking calls
 * run one at a time and stop the event loop, so a slow filesystem (a network mount, a cold hard disk) gets the pool.
 */

import { setImmediate as nextIteration } from 'node:timers/promises'

/** The event loop runs after this much blocking time. */
const sliceMs = 10
/** A filesystem is slow if the work for one file takes longer than this on average. */
const slowMs = 1
/** After a slow slice, the pool is used for this many times its duration. */
const backOffFactor = 10

export class BlockingCalls {
  readonly #nowMs: () => number
  #spentMs = 0
  #calls = 0
  #slowUntilMs = 0
  #pause: Promise<void> | undefined

  constructor(nowMs: () => number = () => performance.now()) {
    this.#nowMs = nowMs
  }

  /**
   * Resolves to the result of `work`, or to undefined if the filesystem is slow or `work` throws. The caller then does
   * the work with asynchronous calls, which also report any error.
   */
  async attempt<T>(work: () => T): Promise<T | undefined> {
    while (this.#pause !== undefined) await this.#pause
    const startMs = this.#nowMs()
    if (startMs < this.#slowUntilMs) return undefined
    try {
      return work()
    } catch {
      return undefined
    } finally {
      this.#account(startMs, this.#nowMs())
    }
  }

  #account(startMs: number, endMs: number): void {
    this.#calls++
    this.#spentMs += endMs - startMs
    if (this.#spentMs < sliceMs) return
    if (this.#spentMs > slowMs * this.#calls) this.#slowUntilMs = endMs + backOffFactor * this.#spentMs
    this.#spentMs = 0
    this.#calls = 0
    this.#pause = nextIteration().then(() => (this.#pause = undefined))
  }
}

/** One for the process, because it has one event loop. */
export const blocking: BlockingCalls = new BlockingCalls()
