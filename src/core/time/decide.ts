/**
 * Decides how cluster time follows the wall clocks (docs/RULES.md, rule 26).
 *
 * There are two times, and both advance by the monotonic clock between decisions. Cluster time dates new records, so it
 * should not be behind. Confirmed time ends locks and expires data, so it must not be ahead.
 */

import { agrees, likeliestMs, majorityMs, type Reading, reachedMs, skewMaxMs } from './agreement.ts'

/** No clock measures a restart. A gap up to this length needs no confirmation, so that a reboot needs no operator. */
export const gapMaxMs: number = 5 * 60_000
/** A jump that no second machine confirms may be the end of a pause. Cluster time follows once it has lasted this long. */
export const followAfterMs = 60_000
/** A delayed message looks like a clock that is behind, until the next one arrives. */
export const behindAfterMs = 2000

export interface Times {
  readonly nowMs: number
  /** At most `nowMs`. */
  readonly confirmedMs: number
  /**
   * Cluster time ran without a majority while it may have been far behind. The dates of that period would then be too
   * old, so only the operator confirms a later time.
   */
  readonly isDisputed: boolean
  /** The times come from the log, and no clock has told yet how much has passed since. */
  readonly isResuming: boolean
}

/** The time that the clocks ask for. Undefined if all are far behind a time that was already confirmed. */
export function targetMs({ confirmedMs }: Times, readings: readonly Reading[]): number | undefined {
  return likeliestMs(readings, confirmedMs) ?? likeliestMs(readings, confirmedMs - gapMaxMs)
}

/** True if no majority rules out that cluster time is far behind. */
export function mayBeBehind(times: Times, readings: readonly Reading[]): boolean {
  if (majorityMs(readings) !== undefined) return false
  return targetMs(times, readings) === undefined || readings.some(({ timeMs }) => timeMs > times.nowMs + gapMaxMs)
}

/** How long the clocks must show `toMs` before cluster time follows. */
function delayMs(times: Times, toMs: number, hasMajority: boolean): number {
  if (times.isResuming) return 0
  if (hasMajority) return toMs >= times.nowMs - skewMaxMs ? 0 : behindAfterMs
  // Following small steps would let a clock that runs fast move the time without limit.
  if (agrees(toMs, times.nowMs)) return Number.POSITIVE_INFINITY
  const undoesJump = toMs < times.nowMs && toMs >= times.confirmedMs - skewMaxMs
  return undoesJump ? behindAfterMs : followAfterMs
}

/** `differedMs`: how long the target has disagreed with cluster time. */
export function decide(times: Times, readings: readonly Reading[], differedMs: number): Times {
  const hasMajority = majorityMs(readings) !== undefined
  const toMs = targetMs(times, readings)
  const follows = toMs !== undefined && differedMs >= delayMs(times, toMs, hasMajority)
  const nowMs = follows ? toMs : times.nowMs
  const knownMs = Math.max(times.confirmedMs, times.isDisputed ? 0 : reachedMs(readings))
  const forgivesGap = follows && (times.isResuming || hasMajority || nowMs < times.nowMs)
  const isConfirmed = nowMs - knownMs <= (forgivesGap ? gapMaxMs : skewMaxMs)
  return {
    nowMs,
    confirmedMs: isConfirmed ? nowMs : knownMs,
    isDisputed: mayBeBehind({ ...times, nowMs }, readings) || (times.isDisputed && !isConfirmed),
    isResuming: times.isResuming && !follows,
  }
}

/** The earliest time that may be the true one: a clock that is behind counts unless a majority outvotes it. */
export function earliestMs(readings: readonly Reading[]): number {
  return majorityMs(readings) ?? Math.min(...readings.map(({ timeMs }) => timeMs))
}
