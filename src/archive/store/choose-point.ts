/** Chooses the point to restore. A missing master key never leads to an older point without notice. */

import { parseDate } from '../../core/auth/dates.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { ListedPoint, PointList } from '../types.ts'
import { wrongKey } from './keys.ts'

function cannotRead({ id, keyCheck }: PointList['unreadable'][number], advice = ''): StoreError {
  if (keyCheck === undefined) return new StoreError('CORRUPT', `point ${id} is damaged, or has a newer format`)
  return wrongKey(`wrong master key: point ${id} needs the master key with the check value ${keyCheck}${advice}`)
}

function timeOf(wanted: string | number): number {
  if (typeof wanted === 'number') return wanted
  if (!/^\d{4}-\d\d-\d\d/.test(wanted)) return Number.NaN
  const timeMs = parseDate(wanted)
  // Points are listed in whole seconds, and the listed time must choose that point.
  if (!Number.isNaN(timeMs)) return wanted.includes('.') ? timeMs : timeMs + 999
  const advice = 'give it with its zone, such as 2030-01-31T12:00:00Z'
  throw new StoreError('INVALID_ARGUMENT', `the time ${quote(wanted)} is not valid: ${advice}`)
}

/** The ids of the unreadable points that `choosePoint` may have passed over for `chosen`. Their changes are left behind. */
export function passedPoints(
  { points, unreadable }: PointList,
  chosen: ListedPoint,
  idOrTime?: string | number,
): string[] {
  if (chosen.id === idOrTime) return []
  const untilMs = idOrTime === undefined || idOrTime === 'latest' ? Infinity : timeOf(idOrTime)
  // A point is stored after its time. So the first one that was stored after `untilMs` may be meant too.
  const later = [...points.filter(({ state }) => state !== 'draft'), ...unreadable].map(({ storedMs }) => storedMs)
  const lastMs = Math.min(...later.filter((storedMs) => storedMs > untilMs))
  return unreadable.filter(({ storedMs }) => storedMs >= chosen.storedMs && storedMs <= lastMs).map(({ id }) => id)
}

/**
 * The point with this id, or the newest one up to this time (ISO 8601 or milliseconds), or the newest. Never a draft.
 * `hasOtherKeys`: another machine may have more keys, so a point that only may be meant is left to it too.
 */
export function choosePoint(
  { points, unreadable }: PointList,
  idOrTime?: string | number,
  hasOtherKeys = false,
): ListedPoint {
  const restorable = points.filter((point) => point.state !== 'draft')
  const named = restorable.find((point) => point.id === idOrTime)
  if (named !== undefined) return named
  const refused = unreadable.find((point) => point.id === idOrTime)
  if (refused !== undefined) throw cannotRead(refused)
  const untilMs = idOrTime === undefined || idOrTime === 'latest' ? Infinity : timeOf(idOrTime)
  if (Number.isNaN(untilMs)) {
    throw new StoreError(
      'NOT_FOUND',
      `the archive has no point ${quote(String(idOrTime))}: see \`holdfast archive ls\``,
    )
  }
  const chosen = restorable.findLast((point) => point.image.timeMs <= untilMs)
  const newer = unreadable.filter(({ storedMs }) => storedMs >= (chosen?.storedMs ?? 0))
  const passed = newer.filter(({ storedMs }) => storedMs <= untilMs)
  // A point is stored after its time, so the next one may be meant too, unless a readable one precedes it.
  const nextMs = restorable.find((point) => point.image.timeMs > untilMs)?.storedMs ?? Infinity
  const next = newer.filter(({ storedMs }) => storedMs > untilMs && storedMs < nextMs).slice(0, hasOtherKeys ? 1 : 0)
  const needsKey = [...next, ...passed].findLast((point) => point.keyCheck !== undefined)
  if (needsKey !== undefined) {
    throw cannotRead(needsKey, chosen && `; to use the older point that this key opens, give --point ${chosen.id}`)
  }
  if (chosen !== undefined) return chosen
  if (passed[0] !== undefined) throw cannotRead(passed[0])
  if (restorable.length > 0) throw new StoreError('NOT_FOUND', 'the archive has no point of that time or before it')
  const why = points.length > 0 ? 'its first run did not finish' : 'check the bucket and the prefix'
  throw new StoreError('NOT_FOUND', `the archive has no point: ${why}`)
}
