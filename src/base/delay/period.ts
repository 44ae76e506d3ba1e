/** Periodic work is due at the multiples of its period, so that the tasks of one process share their wake-ups. */

/** The whole milliseconds from `nowMs` to the next multiple of `periodMs`. */
export function untilNextPeriod(nowMs: number, periodMs: number): number {
  return Math.ceil(periodMs - (nowMs % periodMs))
}
