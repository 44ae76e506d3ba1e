/**
 * When a second replica is asked for what a first one has not given yet, and how often that may happen.
 *
 * After the time that 95 of 100 recent reads of its kind needed a read counts as late. Kinds are told apart by size and by
 * distance, since a large or a far read is not late for being slower than a small or a near one. Hedges are a share of the
 * reads and a small burst; those that lose their race lower the share, so that a cluster that is slow as a whole, where
 * another replica is no better, is not made slower; one that says OVERLOADED gets none.
 *
 * Invariant: hedges are never more than `shareMax` of the reads and `burst`.
 */

import { Histogram } from '../../base/histogram.ts'

const shareMax = 0.05
const shareMin = 0.005
const burst = 16
/** Before anything was measured. */
const startMs = 50
const floorMs = 4
const ceilingMs = 500
/** Reads that the first figure comes from, and every later one. */
const firstWindow = 64
const laterWindow = 512
/** No hedges for this long after a node had too much to do. */
const overloadMs = 1_000

/** 0.1 ms to 60 s, in steps of a fifth. */
const boundsMs: readonly number[] = Array.from({ length: 74 }, (_, i) => 0.1 * 1.2 ** i)

/** The time after which a read of one kind is late. */
export class LateTime {
  #window = new Histogram(boundsMs)
  #size = firstWindow
  #lateMs = startMs

  get lateMs(): number {
    return this.#lateMs
  }

  observe(tookMs: number): void {
    this.#window.observe(tookMs)
    if (this.#window.count < this.#size) return
    // Where all reads take about the same, hardly slower is not late.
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

  /** A read began. */
  earn(): void {
    this.#tokens = Math.min(burst, this.#tokens + this.#share)
  }

  /** Takes one hedge; false when there is none left or the cluster has too much to do. */
  take(nowMs: number): boolean {
    if (this.#tokens < 1 || nowMs - this.#overloadedMs < overloadMs) return false
    this.#tokens -= 1
    return true
  }

  /** The hedge gave the bytes first, or did not. */
  settled(won: boolean): void {
    this.#share = won ? Math.min(shareMax, this.#share * 1.5) : Math.max(shareMin, this.#share * 0.9)
  }

  overloaded(nowMs: number): void {
    this.#overloadedMs = nowMs
  }
}
