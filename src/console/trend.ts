/** The growth of the stored bytes in words, for the page. It always says how much history it rests on. */

import { plural, showBytes, showSeconds } from '../cli/format.ts'
import type { GrowthPoint } from './protocol.ts'

const minuteMs = 60_000
const dayMs = 86_400_000
const forecastDaysMax = 365

export function showPeriod(ms: number): string {
  if (ms >= 2 * dayMs) return plural(Math.round(ms / dayMs), 'day')
  return ms < 90 * minuteMs ? plural(Math.max(1, Math.round(ms / minuteMs)), 'minute') : showSeconds(ms / 1000)
}

/** `roomBytes` is how much more fits, before replication. A forecast needs a day, because most load has a daily cycle. */
export function showTrend(growth: readonly GrowthPoint[], roomBytes: number | undefined): string {
  const [first, last] = [growth[0], growth.at(-1)]
  const spanMs = (last?.atMs ?? 0) - (first?.atMs ?? 0)
  if (first === undefined || last === undefined || spanMs < minuteMs) {
    return 'No trend yet: there is less than a minute of history.'
  }
  const change = last.bytes - first.bytes
  const verb = change === 0 ? 'did not change' : `${change > 0 ? 'grew' : 'shrank'} by ${showBytes(Math.abs(change))}`
  const past = `Stored data ${verb} in ${showPeriod(spanMs)} of history.`
  if (spanMs < dayMs) return `${past} A forecast needs a day.`
  if (change <= 0 || roomBytes === undefined) return past
  const days = (roomBytes / change) * (spanMs / dayMs)
  if (days > forecastDaysMax) return `${past} At this rate the space lasts more than a year.`
  return `${past} At this rate the disks are full ${days < 1 ? 'within a day' : `in about ${plural(Math.round(days), 'day')}`}.`
}
