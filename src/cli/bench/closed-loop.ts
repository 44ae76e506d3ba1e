/**
 * A closed loop: so many operations under way at any time, each followed by the next. What `holdfast bench` and the benches
 * of this repository measure with, so that their figures mean the same.
 *
 * What counts is what ends between the end of the warming up and the deadline; operations under way at the deadline are
 * awaited and not counted, as those under way at the beginning are counted though they began before. Memory does not grow
 * with the number of operations: latencies are kept as counts by class, 2 % wide.
 */

import { Histogram } from '../../base/histogram.ts'

export interface LoopPlan {
  /** Operations under way at any time. */
  readonly inFlight: number
  readonly seconds: number
  /** Time before anything counts. */
  readonly warmSeconds: number
  /** Bytes that one operation moves. */
  readonly bytes: number
}

export interface LoopFigures {
  readonly operations: number
  readonly seconds: number
  readonly perSecond: number
  readonly megabytesPerSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly maxMs: number
  /** CPU seconds of this process, in the time that counts. */
  readonly cpuSeconds: number
  /** The time that counts, in milliseconds since 1970, for those who watch other processes meanwhile. */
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

/** What is counted since the warming up ended. */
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
 * Runs `operation` with rising numbers until the time is over, or until one answers `false`: there is nothing left to do.
 * Rejects with the first failure, when all that was under way has ended.
 */
export async function closedLoop(
  plan: LoopPlan,
  operation: (number: number) => Promise<boolean>,
): Promise<LoopFigures> {
  let count = new Count()
  let figures: LoopFigures | undefined
  let next = 0
  let over = false
  const lane = async (): Promise<void> => {
    while (!over) {
      const startMs = performance.now()
      if (!(await operation(next++))) return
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
    const lanes = Array.from({ length: plan.inFlight }, () =>
      lane().catch((error: unknown) => {
        over = true
        throw error
      }),
    )
    const ended = await Promise.allSettled(lanes)
    const failed = ended.find((one) => one.status === 'rejected')
    if (failed !== undefined) throw failed.reason
    return figures ?? count.figures(plan, count.lastMs)
  } finally {
    clearTimeout(warm)
    clearTimeout(deadline)
  }
}
