/**
 * Operation latencies aggregated in time slices, with queries for the service level and the end of a slowdown.
 * Memory grows by four numbers per slice, not per operation. Pure: times are arguments, in milliseconds on any clock.
 */

import type { ServiceLevel } from '../core/meta/schema/records.ts'
import { type LoadSeries, type LoadSlice, sliceMs } from './types.ts'

const secondSlices = 1000 / sliceMs

interface Slice {
  done: number
  failed: number
  sumMs: number
  maxMs: number
}

export class Series {
  readonly #startMs: number
  readonly #slices: Slice[] = []

  constructor(startMs: number) {
    this.#startMs = startMs
  }

  #at(ms: number): Slice {
    const index = Math.max(0, Math.floor((ms - this.#startMs) / sliceMs))
    while (this.#slices.length <= index) this.#slices.push({ done: 0, failed: 0, sumMs: 0, maxMs: 0 })
    return this.#slices[index] as Slice
  }

  /** Records a completed operation. */
  add(startMs: number, endMs: number, ok: boolean): void {
    const slice = this.#at(endMs)
    if (ok) {
      slice.done++
      slice.sumMs += endMs - startMs
    } else slice.failed++
    slice.maxMs = Math.max(slice.maxMs, endMs - startMs)
  }

  /** Closes slice `index`. `waitingSinceMs` is the start of the oldest pending operation. */
  close(index: number, waitingSinceMs: number | undefined): LoadSlice {
    const atMs = this.#startMs + index * sliceMs
    const slice = this.#at(atMs)
    if (waitingSinceMs !== undefined) slice.maxMs = Math.max(slice.maxMs, atMs + sliceMs - waitingSinceMs)
    return { atMs, done: slice.done, failed: slice.failed, meanMs: meanOf(slice), maxMs: slice.maxMs }
  }

  #indexOf(ms: number): number {
    return Math.max(0, Math.round((ms - this.#startMs) / sliceMs))
  }

  #between(fromMs: number, toMs: number): Slice[] {
    return this.#slices.slice(this.#indexOf(fromMs), this.#indexOf(toMs))
  }

  /** The service level over whole slices. Undefined if there were no requests. */
  level(fromMs: number, toMs: number): Omit<ServiceLevel, 'cpu'> | undefined {
    const slices = this.#between(fromMs, toMs)
    const all = sumOf(slices)
    const asked = all.done + all.failed
    if (asked === 0) return undefined
    return {
      rate: Math.round((all.done * 1e6) / (slices.length * sliceMs)),
      waitUs: Math.round(meanOf(all) * 1000),
      failures: Math.round((all.failed * 1e6) / asked),
    }
  }

  /** The mean latency of the slowest second. */
  slowestSecondMs(fromMs: number, toMs: number): number {
    const slices = this.#between(fromMs, toMs)
    let slowest = 0
    for (let at = 0; at + secondSlices <= slices.length; at++) {
      slowest = Math.max(slowest, meanOf(sumOf(slices.slice(at, at + secondSlices))))
    }
    return slowest
  }

  /**
   * The end of the last slow operation in the last slow second, or undefined. A second is slow if its mean latency
   * exceeds `limitMs`, or if nothing succeeded in it and an operation waited longer than `limitMs`.
   */
  lastSlowMs(fromMs: number, toMs: number, limitMs: number): number | undefined {
    const slices = this.#between(fromMs, toMs)
    for (let end = slices.length; end > 0; end--) {
      const second = slices.slice(Math.max(0, end - secondSlices), end)
      const sum = sumOf(second)
      const isSlow = sum.done === 0 ? sum.maxMs > limitMs : meanOf(sum) > limitMs
      if (!isSlow) continue
      const last = second.findLastIndex(({ maxMs }) => maxMs > limitMs)
      return this.#startMs + (this.#indexOf(fromMs) + end - second.length + last + 1) * sliceMs
    }
    return undefined
  }

  /** The longest time without a successful operation, in whole slices. */
  longestGapMs(fromMs: number, toMs: number): number {
    let longest = 0
    let gap = 0
    for (const { done } of this.#between(fromMs, toMs)) {
      gap = done === 0 ? gap + 1 : 0
      longest = Math.max(longest, gap)
    }
    return longest * sliceMs
  }

  /** Exports the slices with times relative to `zeroMs`. */
  columns(fromMs: number, toMs: number, zeroMs: number): LoadSeries {
    const slices = this.#between(fromMs, toMs)
    const tenth = (value: number): number => Math.round(value * 10) / 10
    return {
      fromMs: Math.round(fromMs - zeroMs),
      sliceMs,
      done: slices.map(({ done }) => done),
      failed: slices.map(({ failed }) => failed),
      meanMs: slices.map((slice) => tenth(meanOf(slice))),
      maxMs: slices.map(({ maxMs }) => tenth(maxMs)),
    }
  }
}

function meanOf({ done, sumMs }: Slice): number {
  return done === 0 ? 0 : sumMs / done
}

function sumOf(slices: readonly Slice[]): Slice {
  const sum: Slice = { done: 0, failed: 0, sumMs: 0, maxMs: 0 }
  for (const { done, failed, sumMs, maxMs } of slices) {
    sum.done += done
    sum.failed += failed
    sum.sumMs += sumMs
    sum.maxMs = Math.max(sum.maxMs, maxMs)
  }
  return sum
}
