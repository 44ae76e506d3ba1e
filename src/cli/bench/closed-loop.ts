/**
 * A closed-loop load generator with a fixed number of operations in flight. `holdfast bench` and the repository's
 * benchmarks share it, so their figures are comparable.
 *
 * An operation is counted if it completes between the end of the warm-up and the deadline, whenever it started.
 * Operations in flight at the deadline are awaited but not counted. Memory is constant: latencies go into a histogram
 * with 2 % wide buckets.
 */

import { Histogram } from '../../base/histogram.ts'

export interface LoopPlan {
  readonly inFlight: number
  readonly seconds: number
  readonly warmSeconds: number
  /** Bytes that one operation moves. */
  readonly bytes: number
  /** If set, a failed operation is not counted, and its worker goes on when this resolves. */
  readonly onFailure?: () => Promise<void>
  /** Gets the latency of each successful operation, including those of the warm-up. */
  readonly onLatency?: (ms: number) => void
}

export interface LoopFigures {
  readonly operations: number
  readonly seconds: number
  readonly perSecond: number
  readonly megabytesPerSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly maxMs: number
  /** CPU seconds of this process during the measurement. */
  readonly cpuSeconds: number
  /** The measurement interval in milliseconds since 1970, for callers that monitor other processes. */
  readonly fromMs: number
  readonly untilMs: number
}

const leastMs = 0.01
const mostMs = 600_000
const classWidth = 1.02

function latencyClasses(): number[] {
  const bounds: number[] = []
  for (let bound = leastMs; bound < mostMs; bound *= classWidth) bounds.push(bound)
  return bounds
}

const bounds = latencyClasses()

function cpuSecondsNow(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
}

/** The statistics since the end of the warm-up. */
class Count {
  readonly startMs = performance.now()
  readonly fromMs = Date.now()
  readonly cpuSeconds = cpuSecondsNow()
  readonly latencies = new Histogram(bounds)
  operations = 0
  maxMs = 0
  /** When the last operation ended. */
  lastMs = this.startMs

  add(startMs: number): void {
    this.lastMs = performance.now()
    const tookMs = this.lastMs - startMs
    this.operations++
    this.latencies.observe(tookMs)
    if (tookMs > this.maxMs) this.maxMs = tookMs
  }

  figures(plan: LoopPlan, endMs: number): LoopFigures {
    const seconds = (endMs - this.startMs) / 1000
    return {
      operations: this.operations,
      seconds,
      perSecond: this.operations / seconds,
      megabytesPerSecond: (this.operations * plan.bytes) / 1e6 / seconds,
      p50Ms: this.latencies.quantile(0.5) ?? Number.NaN,
      p99Ms: this.latencies.quantile(0.99) ?? Number.NaN,
      maxMs: this.maxMs,
      cpuSeconds: cpuSecondsNow() - this.cpuSeconds,
      fromMs: this.fromMs,
      untilMs: this.fromMs + seconds * 1000,
    }
  }
}

/**
 * Calls `operation` with increasing numbers until the deadline, or until it returns false (no work left). Each worker has
 * one operation in flight, and a number from 0. Without `onFailure`, rejects with the first failure, after all pending
 * operations have ended.
 */
export async function closedLoop(
  plan: LoopPlan,
  operation: (number: number, worker: number) => Promise<boolean>,
): Promise<LoopFigures> {
  let count = new Count()
  let figures: LoopFigures | undefined
  let next = 0
  let over = false
  const work = async (worker: number): Promise<void> => {
    while (!over) {
      const startMs = performance.now()
      try {
        if (!(await operation(next++, worker))) return
      } catch (error) {
        if (plan.onFailure === undefined) throw error
        await plan.onFailure()
        continue
      }
      plan.onLatency?.(performance.now() - startMs)
      if (figures === undefined) count.add(startMs)
    }
  }
  const warm =
    plan.warmSeconds === 0
      ? undefined
      : setTimeout(() => {
          count = new Count()
        }, plan.warmSeconds * 1000)
  const deadline = setTimeout(
    () => {
      over = true
      figures = count.figures(plan, performance.now())
    },
    (plan.warmSeconds + plan.seconds) * 1000,
  )
  try {
    const workers = Array.from({ length: plan.inFlight }, (_, worker) =>
      work(worker).catch((error: unknown) => {
        over = true
        throw error
      }),
    )
    const ended = await Promise.allSettled(workers)
    const failed = ended.find((one) => one.status === 'rejected')
    if (failed !== undefined) throw failed.reason
    return figures ?? count.figures(plan, count.lastMs)
  } finally {
    clearTimeout(warm)
    clearTimeout(deadline)
  }
}
