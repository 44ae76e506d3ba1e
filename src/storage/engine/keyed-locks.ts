/**
 * Per-chunk locks. What a log record frees depends on the index entry, so the lookup, append and index update of one id
 * must not interleave with another change of it. Several ids are locked in ascending order to avoid deadlock.
 */

import { ChurnMap } from '../../base/churn-map.ts'
import { Mutex } from '../../base/async/mutex.ts'

interface Entry {
  readonly mutex: Mutex
  users: number
}

export class KeyedLocks {
  readonly #entries = new ChurnMap<number, Entry>()

  /** Runs `work` with all `ids` (distinct, ascending) locked. */
  async run<T>(ids: readonly number[], work: () => Promise<T>): Promise<T> {
    const releases: (() => void)[] = []
    try {
      for (const id of ids) releases.push(await this.#acquire(id))
      return await work()
    } finally {
      for (const release of releases) release()
    }
  }

  async #acquire(id: number): Promise<() => void> {
    const entry = this.#entries.get(id) ?? { mutex: new Mutex(), users: 0 }
    this.#entries.set(id, entry)
    entry.users++
    const release = await entry.mutex.acquire()
    return () => {
      release()
      entry.users--
      if (entry.users === 0) this.#entries.delete(id)
    }
  }
}
