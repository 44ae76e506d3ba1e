/** Judges stored dates. Both times come from the applied state, where one entry sets the time back and records the step. */

import { isPostdated } from '../../../core/meta/time/hold.ts'
import { shiftOf } from '../../../core/time/backdating.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

export function isFuture(context: LeaderContext, dateMs: number): boolean {
  return isPostdated(dateMs, context.committedMs)
}

/** The time from which an age counts, although a wrong clock may have given the date. */
export function startOf(context: LeaderContext, dateMs: number): number {
  if (isFuture(context, dateMs)) return context.points.time().steppedMs || dateMs
  return dateMs + shiftOf(context.time.backdated, dateMs)
}
