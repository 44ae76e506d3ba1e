/** Which points of an archive have expired (docs/design/archive.md). */

import type { KeepRule, PointSummary } from '../../model/archive/points.ts'
import type { DamagedPoints } from '../../model/archive/state.ts'
import { isDamaged } from './damage.ts'

/** One instant by two clocks. Either may be wrong. */
export interface Moment {
  readonly confirmedMs: number
  readonly storeMs: number
}

interface DatedPoint extends Pick<PointSummary, 'sequence' | 'state' | 'lockedUntilMs'> {
  readonly image: { readonly timeMs: number }
  readonly storedMs: number
}

const dayMs = 86_400_000

/** The time that has passed by both clocks. Negative if one of them went back. */
export function agreedSpanMs(from: Moment, to: Moment): number {
  return Math.min(to.confirmedMs - from.confirmedMs, to.storeMs - from.storeMs)
}

/**
 * The points that are younger than the rule's time. An age is the sum of the gaps between the later points, so a point
 * with a date in the future still expires. A long gap counts only in part, so a long stop leaves most of the history.
 */
function youngPoints(points: readonly DatedPoint[], rule: KeepRule, now: Moment): Set<DatedPoint> {
  const gapMsMax = Math.max(rule.periodMs, rule.forMs / 4, dayMs)
  const young = new Set<DatedPoint>()
  let next = now
  let ageMs = 0
  for (const point of points.toReversed()) {
    const made = { confirmedMs: Math.min(point.image.timeMs, now.confirmedMs), storeMs: point.storedMs }
    ageMs += Math.max(0, Math.min(agreedSpanMs(made, next), gapMsMax))
    if (ageMs >= rule.forMs) break
    young.add(point)
    next = made
  }
  return young
}

function firstOfEachPeriod(points: readonly DatedPoint[], periodMs: number): readonly DatedPoint[] {
  if (periodMs === 0) return points
  const periods = points.map(({ image }) => Math.floor(image.timeMs / periodMs))
  return points.filter((_, at) => periods[at] !== periods[at - 1])
}

/** Several, if a former lease holder finished a point beside its successor. */
function newestOf(points: readonly DatedPoint[]): DatedPoint[] {
  return points.filter(({ sequence }) => sequence === points.at(-1)?.sequence)
}

/** `points` is oldest first, and so is the result. */
export function expiredPoints<Point extends DatedPoint>(
  points: readonly Point[],
  keep: readonly KeepRule[],
  now: Moment,
  damaged?: DamagedPoints,
): Point[] {
  const restorable = points.filter(({ state }) => state !== 'draft')
  const complete = points.filter((point) => point.state === 'complete' && !isDamaged(point, damaged))
  const kept = new Set([points, restorable, complete].flatMap(newestOf))
  for (const rule of keep) {
    const young = youngPoints(restorable, rule, now)
    // A partial or damaged point must not displace the first complete one of its period.
    const firsts = [restorable, complete].flatMap((some) => firstOfEachPeriod(some, rule.periodMs))
    for (const point of firsts) if (young.has(point)) kept.add(point)
  }
  const reachedMs = Math.min(now.confirmedMs, now.storeMs)
  return points.filter((point) => !kept.has(point) && point.lockedUntilMs <= reachedMs)
}
