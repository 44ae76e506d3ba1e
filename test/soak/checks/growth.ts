/**
 * Decides whether a series of samples levels off. Pure.
 *
 * The series is divided into six windows. Each is reduced to its median, which ignores the peaks around a fault and before
 * a garbage collection. The series grows if three of the five steps between the medians exceed the allowance, one of them
 * is among the last two, and the whole rise exceeds three allowances.
 * One or two steps are no trend. resources.ts limits their size.
 * A step counts only as far as it lasts, because a leak returns nothing. The occupied space rises and falls
 * over about 20 minutes, which is longer than a window.
 */

export interface Growth {
  readonly medians: readonly number[]
  readonly rise: number
  readonly grows: boolean
}

const windows = 6
const risingStepsMin = 3
export const samplesMin = 3 * windows

export function medianOf(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1]!
}

/** `values` are evenly spaced in time, and begin after the warm-up. */
export function growthOf(values: readonly number[], allowance: number): Growth {
  if (values.length < samplesMin) throw new RangeError(`${values.length} samples are too few to show a trend`)
  const startOf = (window: number): number => Math.floor((window * values.length) / windows)
  const medians = Array.from({ length: windows }, (_, at) => medianOf(values.slice(startOf(at), startOf(at + 1))))
  const rising = medians.slice(0, -1).map((median, at) => Math.min(...medians.slice(at + 1)) - median > allowance)
  const rise = medians.at(-1)! - medians[0]!
  const keepsRising = rising.filter(Boolean).length >= risingStepsMin && rising.slice(-2).includes(true)
  return { medians, rise, grows: keepsRising && rise > risingStepsMin * allowance }
}
