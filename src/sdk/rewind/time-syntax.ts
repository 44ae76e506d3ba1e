/** The ways to write a past time. They include every form that Holdfast prints. */

import { parseDuration } from '../../config/units.ts'

/** A reading of a clock. A part that was not given is undefined. */
export interface ClockTime {
  readonly kind: 'clock'
  /** `2026-01-31`, `today` or `yesterday`. */
  readonly day: string | undefined
  /** `14:00`, `14:00:03` or `14:00:03.250`. */
  readonly time: string | undefined
  /** `UTC`, `+01:00` or a name such as `Europe/Berlin`. */
  readonly zone: string | undefined
}

export type WrittenTime = ClockTime | { readonly kind: 'age' | 'epoch'; readonly ms: number }

const lengthMax = 100
const months = 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ')
const httpDate = /^(?:(?:mon|tue|wed|thu|fri|sat|sun), )?(\d\d) ([a-z]{3}) (\d{4}) /i
const compactDate = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)/i
const dayPart = /^(\d{4}-\d\d-\d\d|today|yesterday)(?:[T ]|$)/i
const timePart = /^(\d\d?)(:\d\d(?::\d\d(?:\.\d+)?)?)(?: ?([ap])m\b)? ?/i

function withIsoDate(text: string): string {
  return text.replace(compactDate, '$1-$2-$3T$4:$5:$6').replace(httpDate, (_, day: string, name: string, year) => {
    return `${year}-${String(months.indexOf(name.toLowerCase()) + 1).padStart(2, '0')}-${day} `
  })
}

/** An abbreviation such as `CST` counts too, so that it is refused as a zone and not taken for another argument. */
function zoneOf(text: string): string | undefined {
  if (/^(z|utc|gmt)$/i.test(text)) return 'UTC'
  const offset = /^(?:UTC|GMT)?([+-]\d\d)(?::?(\d\d))?$/.exec(text)
  if (offset !== null) return `${offset[1]}:${offset[2] ?? '00'}`
  return /^([A-Z]{2,5}|[A-Z][A-Za-z]+(\/[A-Z][\w+-]*)+)$/.test(text) ? text : undefined
}

function clockTimeOf(text: string): ClockTime | undefined {
  const [dayText = '', day] = dayPart.exec(text) ?? []
  const rest = text.slice(dayText.length)
  const found = { kind: 'clock', day: day?.toLowerCase(), time: undefined, zone: undefined } as const
  // "yesterday" alone could mean the start of that day, or this time of it.
  if (rest === '') return /^\d/.test(day ?? '') ? found : undefined
  const [timeText, hourText, minutes, half] = timePart.exec(rest) ?? []
  if (timeText === undefined) return undefined
  const given = Number(hourText)
  if (half !== undefined && (given < 1 || given > 12)) return undefined
  const hour = half === undefined ? given : (given % 12) + (half.toLowerCase() === 'p' ? 12 : 0)
  const zone = zoneOf(rest.slice(timeText.length))
  if (zone === undefined && rest !== timeText) return undefined
  return { ...found, time: `${String(hour).padStart(2, '0')}${minutes}`, zone }
}

/** Undefined if the text is not written as a time. It does not check that the date and the zone exist. */
export function parseWrittenTime(given: string): WrittenTime | undefined {
  if (given.length > lengthMax) return undefined
  // A time that is copied from a sentence or from JSON often comes with the punctuation around it.
  const text = given.replace(/\s+/g, ' ').replace(/^[ "([]+|[ ")\],;:.]+$/g, '')
  if (/^(\d{10}|\d{13})$/.test(text)) return { kind: 'epoch', ms: Number(text.padEnd(13, '0')) }
  const ageMs = text === 'now' ? 0 : parseDuration(text.replace(/ ago$/, ''))
  return ageMs === undefined ? clockTimeOf(withIsoDate(text)) : { kind: 'age', ms: ageMs }
}
