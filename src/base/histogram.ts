/**
 * A histogram with fixed buckets, so that histograms from many processes can be added. Quantiles are interpolated
 * linearly within a bucket.
 */

import { assert } from './assert.ts'

export class Histogram {
  /** Inclusive upper bounds of the buckets, ascending. */
  readonly bounds: readonly number[]
  /** Observations per bucket, not cumulative. An extra last entry counts values above all bounds. */
  readonly counts: number[]
  #sum = 0
  #count = 0

  constructor(bounds: readonly number[]) {
    for (let i = 1; i < bounds.length; i++) {
      assert((bounds[i - 1] as number) < (bounds[i] as number), 'histogram bounds rise')
    }
    this.bounds = bounds
    this.counts = Array.from({ length: bounds.length + 1 }, () => 0)
  }

  get sum(): number {
    return this.#sum
  }

  get count(): number {
    return this.#count
  }

  observe(value: number): void {
    let low = 0
    let high = this.bounds.length
    while (low < high) {
      const middle = (low + high) >> 1
      if (value <= (this.bounds[middle] as number)) high = middle
      else low = middle + 1
    }
    this.counts[low] = (this.counts[low] as number) + 1
    this.#sum += value
    this.#count += 1
  }

  /** Adds the observations of another histogram over the same bounds. */
  merge(other: Histogram): void {
    assert(this.bounds.length === other.bounds.length, 'histograms that are added have the same bounds')
    for (const [i, count] of other.counts.entries()) this.counts[i] = (this.counts[i] as number) + count
    this.#sum += other.sum
    this.#count += other.count
  }

  /** The `q` quantile (0 to 1); undefined without observations. */
  quantile(q: number): number | undefined {
    if (this.#count === 0) return undefined
    const rank = q * this.#count
    let seen = 0
    for (let i = 0; i < this.counts.length; i++) {
      const inBucket = this.counts[i] as number
      if (inBucket > 0 && seen + inBucket >= rank) {
        const from = i === 0 ? 0 : (this.bounds[i - 1] as number)
        const to = this.bounds[i] ?? from
        return from + (to - from) * Math.max(0, (rank - seen) / inBucket)
      }
      seen += inBucket
    }
    return this.bounds[this.bounds.length - 1]
  }
}

/** Bounds in seconds from 100 µs to about 100 s, three a decade: for latencies of calls and disk operations. */
export const latencyBounds: readonly number[] = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 100,
]

/** Bounds in seconds from 0.1 s to a day: for long durations such as incident timelines. */
export const timelineBounds: readonly number[] = [0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 900, 3600, 14_400, 86_400]
