/**
 * Reads a past time, for every command that takes one, and says how it was read. The present and the user's zone are
 * parameters, so the result does not depend on the settings of this machine.
 */

import { formatDate, parseDate } from '../../core/auth/dates.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { showAge } from '../../model/tasks/tasks.ts'
import { type ClockTime, parseWrittenTime } from './time-syntax.ts'
import { dayMs, instantsOf, type Zone, zoneNamed } from './zones.ts'

export interface TimeReading {
  readonly atMs: number
  /** A sentence with the time in UTC, its age, and the zone and day that were assumed. */
  readonly reading: string
  /** Set if the text may well mean another time. It says how to remove the doubt. */
  readonly doubt?: string
  /** It depends on the present, so the same text means another time later. */
  readonly isRelative: boolean
}

export interface TimeOptions {
  /** The user's zone, for a time of day such as `14:00`. Default: UTC. */
  readonly timeZone?: string | undefined
  /** Chooses a point of an archive. The time may be in the future, and a whole second includes its milliseconds. */
  readonly isUpperBound?: boolean
}

type Found = Omit<TimeReading, 'reading'> & { readonly assumed?: string }
type Refuse = (problem: string) => never

/** With milliseconds, so that the time can be given back. */
export function exactDate(timeMs: number): string {
  return formatDate(timeMs).replace('Z', `.${String(timeMs % 1000).padStart(3, '0')}Z`)
}

function showClock(clockMs: number): string {
  return exactDate(clockMs)
    .replace('T', ' ')
    .replace(/(\.000)?Z/, '')
}

function notValid(nowMs: number): string {
  return `is not valid: give an age such as 2h, a time of day such as 14:00, or a date and time such as ${formatDate(nowMs)}`
}

/** Holdfast prints UTC, always with a date or with seconds. People type neither, and think in their own zone. */
function zoneFor({ day = '', time = '', zone }: ClockTime, own: string): { name: string; assumed?: string } {
  if (zone !== undefined) return { name: zone }
  if (/^\d/.test(day) || (day === '' && time.length > 5))
    return { name: 'UTC', assumed: 'taken as UTC, like the times that Holdfast prints' }
  return { name: own, assumed: `taken in the zone ${own}` }
}

function readClock(written: ClockTime, nowMs: number, own: string, refuse: Refuse): Found {
  const { day, time = '00:00' } = written
  const { name, assumed } = zoneFor(written, own)
  // An abbreviation such as CST or IST stands for several zones.
  const zone = name !== 'UTC' && /^[A-Z]+$/.test(written.zone ?? '') ? undefined : zoneNamed(name)
  if (zone === undefined)
    return refuse('has an unknown zone: use UTC, an offset such as +01:00, or a name such as Europe/Berlin')
  const isRelative = !/^\d/.test(day ?? '')
  const todayMs = Math.floor((nowMs + zone(nowMs)) / dayMs) * dayMs
  const givenMs = isRelative ? todayMs + parseDate(`1970-01-01T${time}Z`) : parseDate(`${day}T${time}Z`)
  if (Number.isNaN(givenMs)) return refuse(notValid(nowMs))
  const isStillToCome = day === undefined && (instantsOf(givenMs, zone)[0] ?? givenMs - zone(nowMs)) > nowMs
  const [atMs, againMs = Number.POSITIVE_INFINITY] = instantsOf(
    isStillToCome || day === 'yesterday' ? givenMs - dayMs : givenMs,
    zone,
  )
  if (atMs === undefined) return refuse(`did not occur in ${name}, where the clocks were put forward: choose another`)
  const doubts = [
    ...(isStillToCome
      ? [
          `${time} has not come yet today in ${name}, so it is yesterday's: say "yesterday", or add your zone, as in ${time}+01:00`,
        ]
      : []),
    ...(againMs <= nowMs
      ? [`${time} came twice in ${name}, so it is the first: give ${formatDate(atMs)} or ${formatDate(againMs)}`]
      : []),
  ]
  return { atMs, isRelative, ...(assumed && { assumed }), ...(doubts.length > 0 && { doubt: doubts.join('; ') }) }
}

/** Such as `today 14:00:00`. */
function showInZone(atMs: number, nowMs: number, zone: Zone): string {
  const clockMs = atMs + zone(atMs)
  const daysAgo = Math.floor((nowMs + zone(nowMs)) / dayMs) - Math.floor(clockMs / dayMs)
  const [date, time] = formatDate(clockMs).split(/[TZ]/)
  return `${['today', 'yesterday'][daysAgo] ?? date} ${time}`
}

function describe(at: string | number, { atMs, assumed, doubt }: Found, nowMs: number, own: string): string {
  const zone = own === 'UTC' ? undefined : zoneNamed(own)
  const facts = [
    `${showClock(atMs)} UTC`,
    ...(zone === undefined ? [] : [`${showInZone(atMs, nowMs, zone)} in ${own}`]),
    atMs > nowMs ? 'in the future' : `${showAge(nowMs - atMs)} ago`,
  ]
  return `read ${quote(String(at))} as ${facts.join(', ')}${assumed ? ` (${assumed})` : ''}${doubt ? `; ${doubt}` : ''}`
}

/** `nowMs` is cluster time. Throws INVALID_ARGUMENT. */
export function readTime(at: string | number, nowMs: number, options: TimeOptions = {}): TimeReading {
  const { timeZone = 'UTC', isUpperBound = false } = options
  const refuse: Refuse = (problem) => {
    throw new StoreError('INVALID_ARGUMENT', `the time ${quote(String(at))} ${problem}`)
  }
  const written = typeof at === 'string' ? parseWrittenTime(at) : ({ kind: 'epoch', ms: at } as const)
  if (written === undefined) return refuse(notValid(nowMs))
  const found: Found =
    written.kind === 'clock'
      ? readClock(written, nowMs, timeZone, refuse)
      : { atMs: written.kind === 'age' ? nowMs - written.ms : written.ms, isRelative: written.kind === 'age' }
  const { assumed, ...result } = found
  if (!Number.isInteger(found.atMs)) refuse(notValid(nowMs))
  if (found.atMs < 0) refuse('is before 1970')
  if (found.atMs > nowMs && !isUpperBound)
    refuse(
      `${assumed ? `(${assumed}) ` : ''}is in the future: check its zone, because the cluster's time is ${formatDate(nowMs)}`,
    )
  // Points are listed in whole seconds, and the listed time must choose that point.
  const restMs = isUpperBound && written.kind === 'clock' && !written.time?.includes('.') ? 999 : 0
  return { ...result, atMs: found.atMs + restMs, reading: describe(at, found, nowMs, timeZone) }
}

export function resolveTime(at: string | number, nowMs: number, options?: TimeOptions): number {
  return readTime(at, nowMs, options).atMs
}
