/** Reads the time of a rewind. */

import { parseDuration } from '../../config/units.ts'
import { formatDate, parseDate } from '../../core/auth/dates.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'

function parse(text: string, nowMs: number): number {
  const ageMs = parseDuration(text)
  if (ageMs !== undefined) return nowMs - ageMs
  const iso = text
    .toUpperCase()
    .replace(/ ?(UTC|Z)$/, 'Z')
    .replace(/ ?([+-]\d\d):?(\d\d)$/, '$1:$2')
    .replace(' ', 'T')
  // Listings show UTC and people think in local time, so any guess of the zone would be hours off for some.
  return iso.includes('T') ? parseDate(iso) : Number.NaN
}

/** `nowMs` is cluster time. Throws INVALID_ARGUMENT. */
export function resolveTime(at: string | number, nowMs: number): number {
  const atMs = typeof at === 'string' ? parse(at.trim(), nowMs) : at
  const refuse = (problem: string): never => {
    throw new StoreError('INVALID_ARGUMENT', `the time ${quote(String(at))} ${problem}`)
  }
  const now = formatDate(nowMs)
  if (!Number.isInteger(atMs)) {
    refuse(`is not valid: give an age such as 2h, or a date and time with its zone (Z or +02:00), such as ${now}`)
  }
  if (atMs < 0) refuse('is before 1970')
  if (atMs > nowMs) refuse(`is in the future: check its zone, because the cluster's time is ${now}`)
  return atMs
}
