/**
 * A position in a key range that is ordered by time: the trash, or the unreferenced chunks.
 *
 * Scans start at the position. LevelDB would otherwise step over all uncompacted tombstones each time, and the scan
 * over all entries that must stay. Those are read again only when their reason to stay may have ended.
 */

import { skewMaxMs } from '../../../core/time/agreement.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { graceTimeMs, isSteady } from './grace.ts'

export const lastMs: number = Number.MAX_SAFE_INTEGER - 1
const skippingPage = 256

interface Timed {
  readonly sinceMs: number
}

/** Lists entries up to `beforeMs`. It starts after the entry `after`, or else at `fromMs`. */
export type ListRange<T> = (beforeMs: number, limit: number, fromMs: number, after?: T) => Promise<T[]>

/** Why an entry stays: the name of a condition, or the number of a disk that needs no space. */
type Reason = string | number
/** `stop` ends the scan before the entry. A list of reasons skips it. */
export type Verdict = 'take' | 'stop' | readonly Reason[]

interface Position<T> {
  fromMs: number
  after: T | undefined
}

/** One scan may run at a time. */
export class RangeCursor<T extends Timed> {
  readonly #context: LeaderContext
  readonly #list: ListRange<T>
  readonly #position: Position<T> = { fromMs: 0, after: undefined }
  /** Among the entries from before cluster time was set back. */
  readonly #postdated: Position<T> = { fromMs: 0, after: undefined }
  /** The time of the first entry that was skipped for each reason. */
  readonly #skipped = new Map<Reason, number>()
  /** Applied before the next read, because a read in progress may miss the entry. */
  #rewoundMs = Number.POSITIVE_INFINITY

  constructor(context: LeaderContext, list: ListRange<T>) {
    this.#context = context
    this.#list = list
  }

  added(sinceMs: number): void {
    this.#rewoundMs = Math.min(this.#rewoundMs, sinceMs)
  }

  /** Returns to the entries from `fromMs` on that were skipped for the reason. False if there are none. */
  retry(reason: Reason, fromMs = 0): boolean {
    const firstMs = this.#skipped.get(reason)
    if (firstMs === undefined) return false
    if (fromMs <= firstMs) this.#skipped.delete(reason)
    this.added(Math.max(firstMs, fromMs))
    return true
  }

  /** Up to `limit` entries that are `graceMs` old, oldest first. They are offered again until they are removed. */
  async take(graceMs: number, limit: number, judge: (entry: T) => Verdict): Promise<T[]> {
    const context = this.#context
    const beforeMs = graceTimeMs(context, graceMs) - graceMs
    const due = beforeMs < 0 ? [] : await this.#scan(this.#position, 0, beforeMs, limit, judge)
    if (due.length > 0 || context.time.steppedMs === 0 || !isSteady(context, graceMs)) return due
    return this.#scan(this.#postdated, context.env.clock.wallMs() + skewMaxMs + 1, lastMs, limit, judge)
  }

  /** The first entry that was not skipped. */
  async next(): Promise<T | undefined> {
    return (await this.#read(this.#position, 0, lastMs, 1))[0]
  }

  #read(position: Position<T>, leastMs: number, beforeMs: number, limit: number): Promise<T[]> {
    for (const one of [this.#position, this.#postdated]) {
      if (this.#rewoundMs <= one.fromMs) Object.assign(one, { fromMs: this.#rewoundMs, after: undefined })
    }
    this.#rewoundMs = Number.POSITIVE_INFINITY
    if (position.fromMs < leastMs) return this.#list(beforeMs, limit, leastMs)
    return this.#list(beforeMs, limit, position.fromMs, position.after)
  }

  async #scan(
    position: Position<T>,
    leastMs: number,
    beforeMs: number,
    limit: number,
    judge: (entry: T) => Verdict,
  ): Promise<T[]> {
    const taken: T[] = []
    for (;;) {
      const page = this.#skipped.size === 0 ? limit : Math.max(limit, skippingPage)
      const entries = await this.#read(position, leastMs, beforeMs, page)
      for (const entry of entries) {
        const { sinceMs } = entry
        if (taken.length === 0 && sinceMs > position.fromMs)
          Object.assign(position, { fromMs: sinceMs, after: undefined })
        const verdict = taken.length < limit ? judge(entry) : 'stop'
        if (verdict === 'stop') return taken
        if (verdict === 'take') taken.push(entry)
        else if (taken.length === 0) {
          position.after = entry
          for (const reason of verdict)
            this.#skipped.set(reason, Math.min(sinceMs, this.#skipped.get(reason) ?? sinceMs))
        }
      }
      if (taken.length > 0 || entries.length < page) return taken
      await this.#context.turn()
    }
  }
}
