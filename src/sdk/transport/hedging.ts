/**
 * Hedged reads: when to ask a second replica, and how often.
 *
 * A read is slow after the p95 latency of recent reads of similar size and distance. Hedges are limited to a share of
 * all reads plus a small burst. Hedges that lose lower the share, so that a uniformly slow cluster is not slowed
 * further. OVERLOADED suspends hedging.
 *
 * Invariant: hedges never exceed `shareMax` of the reads plus `burst`.
 */

import { Histogram } from '../../base/histogram.ts'

const shareMax = 0.05
const shareMin = 0.005
const burst = 16
/** Threshold before the first measurement. */
const startMs = 50
const floorMs = 4
const ceilingMs = 500
/** Samples for the first estimate, and for each later one. */
const firstWindow = 64
const laterWindow = 512
/** No hedges for this long after a node was overloaded. */
const overloadMs = 1_000

/** 0.1 ms to 60 s, in steps of a fifth. */
const boundsMs: readonly number[] = Array.from({ length: 74 }, (_, i) => 0.1 * 1.2 ** i)

/** The latency after which a request of one kind counts as slow. */
export class SlowThreshold {
  #window = new Histogram(boundsMs)
  #size = firstWindow
  #lateMs = startMs

  get lateMs(): number {
    return this.#lateMs
  }

  observe(tookMs: number): void {
    this.#window.observe(tookMs)
    if (this.#window.count < this.#size) return
    // With uniform latencies, a slightly slower read should not be hedged.
    const p95 = Math.max(this.#window.quantile(0.95) ?? 0, 2 * (this.#window.quantile(0.5) ?? 0))
    this.#lateMs = Math.min(ceilingMs, Math.max(floorMs, p95))
    this.#window = new Histogram(boundsMs)
    this.#size = laterWindow
  }
}

export class HedgeBudget {
  #tokens = burst
  #share = shareMax
  #overloadedMs = Number.NEGATIVE_INFINITY

  /** Called when a read starts. */
  earn(): void {
    this.#tokens = Math.min(burst, this.#tokens + this.#share)
  }

  /** Takes `count` hedges. False when too few are left or the cluster is overloaded. */
  take(nowMs: number, count = 1): boolean {
    if (this.#tokens < count || nowMs - this.#overloadedMs < overloadMs) return false
    this.#tokens -= count
    return true
  }

  /** Records whether the hedge won its race. */
  settled(won: boolean): void {
    this.#share = won ? Math.min(shareMax, this.#share * 1.5) : Math.max(shareMin, this.#share * 0.9)
  }

  overloaded(nowMs: number): void {
    this.#overloadedMs = nowMs
  }
}
