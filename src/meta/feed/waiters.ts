/** The readers that wait for the next change of a bucket, during one leader term. */

import { StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Caller } from '../rpc/callers.ts'

/** A quarter of the calls that a node takes at once, so that waiting readers cannot crowd out the others. */
export const feedWaitersMax = 1024
const overloadedRetryMs = 1000

export class FeedWaiters {
  readonly #clock: Pick<Clock, 'after'>
  /** By bucket number. */
  readonly #waiting = new Map<number, Set<() => void>>()
  #count = 0
  #isClosed = false

  constructor(clock: Pick<Clock, 'after'>) {
    this.#clock = clock
  }

  /** Resolves when the feed changes, after `waitMs`, or on `close`. Rejects if the caller leaves, or with OVERLOADED. */
  async wait(bucket: number, waitMs: number, caller: Pick<Caller, 'wait'>): Promise<void> {
    if (this.#isClosed) throw new StoreError('SHUTTING_DOWN', 'this meta node is stopping: ask another one')
    if (this.#count >= feedWaitersMax) {
      throw new StoreError('OVERLOADED', `${feedWaitersMax} readers wait for changes: try again later`, {
        details: { retryAfterMs: overloadedRetryMs },
      })
    }
    let wake = (): void => undefined
    const woken = new Promise<void>((resolve) => {
      wake = resolve
    })
    const others = this.#waiting.get(bucket) ?? new Set()
    this.#waiting.set(bucket, others.add(wake))
    this.#count++
    const timer = this.#clock.after(waitMs, wake)
    try {
      await caller.wait(woken)
    } finally {
      timer.cancel()
      this.#count--
      others.delete(wake)
      if (others.size === 0 && this.#waiting.get(bucket) === others) this.#waiting.delete(bucket)
    }
  }

  changed(bucket: number): void {
    const waiting = this.#waiting.get(bucket)
    if (waiting === undefined) return
    this.#waiting.delete(bucket)
    for (const wake of waiting) wake()
  }

  /** At the end of the term, and before a stopping node waits for its calls. */
  close(): void {
    this.#isClosed = true
    for (const bucket of this.#waiting.keys()) this.changed(bucket)
  }
}
