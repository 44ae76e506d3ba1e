/** For the status: the paired buckets whose replication rule is not in this cluster. */

import type { PairedBucket } from '../../model/replication/jobs.ts'
import type { LeaderContext } from '../control/runtime/leader-context.ts'

const pageBuckets = 1000
/** Keeps the status small. */
const shownMax = 256

export class PairedBuckets {
  readonly #context: LeaderContext
  /** A pairing is stored under its bucket's number, which never gets another name. */
  #names = new Map<number, string>()

  constructor(context: LeaderContext) {
    this.#context = context
  }

  /** Sorted by name. `ruled`: the buckets that have a rule here. */
  async list(ruled: ReadonlySet<string>): Promise<PairedBucket[]> {
    const pairings = await this.#context.queries.pairings()
    const numbers = new Set(pairings.map(({ bucket }) => bucket))
    if (pairings.some(({ bucket }) => !this.#names.has(bucket))) this.#names = await this.#namesOf(numbers)
    const nowMs = this.#context.env.clock.wallMs()
    return pairings
      .flatMap(({ bucket: number, pairing: { role, peer, twoWay, completeToMs } }) => {
        const bucket = this.#names.get(number)
        if (bucket === undefined || ruled.has(bucket)) return []
        const isKnown = completeToMs > 0 && (role === 'replica' || twoWay)
        return [{ bucket, role, peer, twoWay, lagSeconds: isKnown ? Math.max(0, nowMs - completeToMs) / 1000 : null }]
      })
      .sort((a, b) => (a.bucket < b.bucket ? -1 : 1))
      .slice(0, shownMax)
  }

  async #namesOf(numbers: ReadonlySet<number>): Promise<Map<number, string>> {
    const names = new Map<number, string>()
    for (let from = ''; ; ) {
      const page = await this.#context.queries.buckets(from, pageBuckets)
      for (const { name, record } of page) if (numbers.has(record.number)) names.set(record.number, name)
      if (page.length < pageBuckets) return names
      from = `${page.at(-1)?.name}\0`
    }
  }
}
