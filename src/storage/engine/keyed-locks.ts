/**
 * Per-chunk locks. What a log record frees depends on the index entry, so the lookup, append and index update of one id
 * must not interleave with another change of it. Several ids are locked in ascending order to avoid deadlock.
 */

import { ChurnMap } from '../../base/churn-map.ts'

export class KeyedLocks {
  /** The callers that wait for each locked id, oldest first. */
  readonly #waiting = new ChurnMap<number, (() => void)[]>()

  /** Runs `work` with all `ids` (distinct, ascending) locked. */
  async run<T>(ids: readonly number[], work: () => Promise<T>): Promise<T> {
    for (const id of ids) {
      const queue = this.#waiting.get(id)
      if (queue === undefined) this.#waiting.set(id, [])
      else await new Promise<void>((resolve) => queue.push(resolve))
    }
    try {
      return await work()
    } finally {
      for (const id of ids) {
        const next = this.#waiting.get(id)?.shift()
        if (next === undefined) this.#waiting.delete(id)
        else next()
      }
    }
  }
}
