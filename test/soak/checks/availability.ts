/** Relates the clients' successes and failures to the faults. Pure. */

import type { Interval } from './object-model.ts'

export interface FailedRequest extends Interval {
  readonly what: string
}

function overlap(one: Interval, other: Interval): boolean {
  return one.startMs <= other.endMs && other.startMs <= one.endMs
}

/** The longest time between two successes that overlaps the fault. `successes` are in order. */
export function outageMs(successes: readonly number[], fault: Interval): number {
  const times = [Math.min(fault.startMs, successes[0] ?? Infinity), ...successes]
  if (times.at(-1)! < fault.endMs) times.push(fault.endMs)
  return times.reduce((longest, endMs, at) => {
    const startMs = times[at - 1] ?? endMs
    return overlap({ startMs, endMs }, fault) ? Math.max(longest, endMs - startMs) : longest
  }, 0)
}

/** The requests that failed although the cluster was healthy from their start to their end. */
export function unexplained(failed: readonly FailedRequest[], faults: readonly Interval[]): FailedRequest[] {
  return failed.filter((request) => !faults.some((fault) => overlap(request, fault)))
}
