/**
 * Decides when a transfer may use blocking file calls.
 *
 * A call through Node's thread pool costs ten times the system call, and a small file needs several. But blocking calls
 * run one at a time and stop the event loop, so a slow filesystem (a network mount, a cold hard disk) gets the pool.
 */

import { setImmediate as nextIteration } from 'node:timers/promises'

/** The event loop runs after this much blocking time. */
const sliceMs = 10
/** The work for one file is slow if it takes longer than this. */
const slowMs = 1
/**
 * Slow work adds to a score and fast work takes 1 from it, so the limit is reached if over a fifth of the work is slow.
 * Durations are not summed, because one garbage collection or preemption would then look like a slow filesystem.
 */
const slowScore = 4
const scoreMax = 32
/** How long a slow filesystem is left to the pool. */
const backOffMs = 2000

export class BlockingCalls {
  readonly #nowMs: () => number
  #spentMs = 0
  #score = 0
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
    this.#score = endMs - startMs > slowMs ? Math.min(scoreMax, this.#score + slowScore) : Math.max(0, this.#score - 1)
    if (this.#score === scoreMax) this.#slowUntilMs = endMs + backOffMs
    this.#spentMs += endMs - startMs
    if (this.#spentMs < sliceMs) return
    this.#spentMs = 0
    this.#pause = nextIteration().then(() => (this.#pause = undefined))
  }
}

/** One for the process, because it has one event loop. */
export const blocking: BlockingCalls = new BlockingCalls()
