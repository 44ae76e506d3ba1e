/** Converts between instants and the clocks of a time zone. A clock's reading is in milliseconds, as if it were UTC. */

import { parseDate } from '../../core/auth/dates.ts'

export const dayMs = 86_400_000

/** How far the zone's clocks are ahead of UTC at an instant. */
export type Zone = (atMs: number) => number

function offsetOf(text: string): number {
  return -parseDate(`1970-01-01T00:00${text}`)
}

/** Takes `UTC`, `+01:00` or a name such as `Europe/Berlin`. Undefined if there is no such zone. */
export function zoneNamed(name: string): Zone | undefined {
  if (name === 'UTC') return () => 0
  if (/^[+-]/.test(name)) return Number.isNaN(offsetOf(name)) ? undefined : () => offsetOf(name)
  try {
    const format = new Intl.DateTimeFormat('en-US', { timeZone: name, timeZoneName: 'longOffset' })
    return (atMs) => offsetOf(/GMT([+-]\d\d:\d\d)/.exec(format.format(atMs))?.[1] ?? 'Z')
  } catch (error) {
    if (error instanceof RangeError) return undefined
    throw error
  }
}

/** When the zone's clocks show this reading, earliest first. A change of summer time skips some and repeats others. */
export function instantsOf(clockMs: number, zone: Zone): number[] {
  const offsets = new Set([zone(clockMs - dayMs), zone(clockMs + dayMs)])
  return [...offsets]
    .map((offsetMs) => clockMs - offsetMs)
    .filter((atMs) => atMs + zone(atMs) === clockMs)
    .sort((a, b) => a - b)
}
