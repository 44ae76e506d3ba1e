/** Converts between ISO 8601 text and milliseconds since 1970 UTC. Cores may not use `Date`, which can read the clock. */

const dayMs = 86_400_000

/** Days from 1970 to the first day of `month`, which counts from 1 and may be 13. */
function daysBefore(year: number, month: number): number {
  // In a year that starts in March, the leap day comes last.
  const [years, months] = month > 2 ? [year, month - 3] : [year - 1, month + 9]
  const leapDays = Math.floor(years / 4) - Math.floor(years / 100) + Math.floor(years / 400)
  return years * 365 + leapDays + Math.floor((153 * months + 2) / 5) - 719_468
}

const isoDate =
  /^(\d{4})-(0[1-9]|1[0-2])-(\d\d)(?:T([01]\d|2[0-3]):([0-5]\d)(?::([0-5]\d(?:\.\d+)?))?(?:Z|([+-])([01]\d|2[0-3]):([0-5]\d)))?$/

/** Reads a date or seconds since 1970; NaN otherwise. A time needs its zone, because nodes may be in different ones. */
export function parseDate(text: string): number {
  if (/^\d+$/.test(text)) return Number(text) * 1000
  const parts = isoDate.exec(text)
  if (parts === null) return Number.NaN
  const part = (at: number): number => Number(parts[at] ?? 0)
  const days = daysBefore(part(1), part(2)) + part(3) - 1
  if (part(3) === 0 || days >= daysBefore(part(1), part(2) + 1)) return Number.NaN
  const zoneMinutes = (parts[7] === '-' ? -1 : 1) * (part(8) * 60 + part(9))
  return days * dayMs + (part(4) * 60 + part(5) - zoneMinutes) * 60_000 + Math.round(part(6) * 1000)
}

/** In whole seconds, such as `2030-01-31T12:00:00Z`. */
export function formatDate(timeMs: number): string {
  const days = Math.floor(timeMs / dayMs)
  let year = 1970 + Math.floor(days / 366)
  while (daysBefore(year + 1, 1) <= days) year++
  let month = 1
  while (daysBefore(year, month + 1) <= days) month++
  const seconds = (timeMs - days * dayMs) / 1000
  const two = (value: number): string => String(Math.floor(value)).padStart(2, '0')
  const time = `${two(seconds / 3600)}:${two((seconds / 60) % 60)}:${two(seconds % 60)}`
  return `${year}-${two(month)}-${two(days - daysBefore(year, month) + 1)}T${time}Z`
}
