/** For the status: the paired buckets. */

import type { StoredPairing } from '../../core/meta/schema/pairing-records.ts'
import type { PairedBucket } from '../../model/replication/jobs.ts'
import type { LeaderContext } from '../control/runtime/leader-context.ts'

const pageBuckets = 1000
/** Keeps the status small. */
const shownMax = 256

export interface NamedPairing {
  readonly bucket: string
  readonly pairing: StoredPairing
}

export class PairedBuckets {
  readonly #context: LeaderContext
  /** A pairing is stored under its bucket's number, which never gets another name. */
  #names = new Map<number, string>()

  constructor(context: LeaderContext) {
    this.#context = context
  }

  /** Sorted by name. */
  async all(): Promise<NamedPairing[]> {
    const pairings = await this.#context.queries.pairings()
    const numbers = new Set(pairings.map(({ bucket }) => bucket))
    if (pairings.some(({ bucket }) => !this.#names.has(bucket))) this.#names = await this.#namesOf(numbers)
    return pairings
      .flatMap(({ bucket: number, pairing }) => {
        const bucket = this.#names.get(number)
        return bucket === undefined ? [] : [{ bucket, pairing }]
      })
      .sort((a, b) => (a.bucket < b.bucket ? -1 : 1))
  }

  describe(pairings: readonly NamedPairing[]): PairedBucket[] {
    const nowMs = this.#context.env.clock.wallMs()
    return pairings.slice(0, shownMax).map(({ bucket, pairing: { role, peer, twoWay, completeToMs } }) => {
      // A time in the future came from a wrong clock, and says nothing.
      const isKnown = completeToMs > 0 && completeToMs <= nowMs && (role === 'replica' || twoWay)
      return { bucket, role, peer, twoWay, lagSeconds: isKnown ? Math.max(1, nowMs - completeToMs) / 1000 : null }
    })
  }

  async #namesOf(numbers: ReadonlySet<number>): Promise<Map<number, string>> {
    const names = new Map<number, string>()
    for (let from = ''; ;) {
      const page = await this.#context.queries.buckets(from, pageBuckets)
      for (const { name, record } of page) if (numbers.has(record.number)) names.set(record.number, name)
      if (page.length < pageBuckets) return names
      from = `${page.at(-1)?.name}\0`
    }
  }
}
