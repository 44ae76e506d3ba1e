/** Reads and shows the settings of an archive. */

import { parseBytes } from '../../config/units.ts'
import { keepPeriods, type KeepRule } from '../../model/archive/points.ts'
import { type ArchiveSettings, rehearsalBytesDefault } from '../../model/archive/spec.ts'
import { rehearsalTraffic } from '../../model/archive/traffic.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { parseTime } from '../context.ts'
import { showBytes } from '../format.ts'
import { showSpan } from './facts.ts'

export type SettingFlags = Readonly<
  Partial<Record<'every' | 'keep' | 'lock' | 'rate' | 'exclude' | 'rehearsalTraffic' | 'away', string>>
>

const dayMs = 86_400_000

function parseKeep(rule: string): KeepRule {
  const at = rule.indexOf(':') + 1
  const periodMs = keepPeriods.get(rule.slice(0, at).trim())
  if (periodMs !== undefined) return { periodMs, forMs: parseTime(rule.slice(at), '--keep', 36_500 * dayMs) }
  throw new StoreError('USAGE', `--keep ${quote(rule)} has an unknown period: use hourly, daily, weekly or monthly`)
}

function parseRate(text: string): number {
  const rate = parseBytes(text.replace(/\/s$/, ''))
  if (rate) return rate
  throw new StoreError('USAGE', `--rate ${quote(text)} is not a rate: write for example 20MiB, or none`)
}

function parseTraffic(text: string): number {
  const bytes = text === 'unlimited' ? 0 : parseBytes(text) || undefined
  if (bytes !== undefined) return bytes
  throw new StoreError(
    'USAGE',
    `--rehearsal-traffic ${quote(text)} is not a size: write for example 500GiB, or unlimited`,
  )
}

export function parseSettings({
  every,
  keep,
  lock,
  rate,
  exclude,
  away,
  rehearsalTraffic: traffic,
}: SettingFlags): Partial<ArchiveSettings> {
  return {
    ...(every !== undefined && { everyMs: every === 'auto' ? 0 : parseTime(every, '--every', 365 * dayMs) }),
    ...(keep !== undefined && { keep: keep.split(',').map(parseKeep) }),
    ...(lock !== undefined && { lockMs: lock === 'none' ? 0 : parseTime(lock, '--lock', 3650 * dayMs) }),
    ...(away !== undefined && { awayMs: away === 'none' ? 0 : parseTime(away, '--away', 365 * dayMs) }),
    ...(rate !== undefined && { rate: rate === 'none' ? 0 : parseRate(rate) }),
    ...(traffic !== undefined && { rehearsalBytes: parseTraffic(traffic) }),
    ...(exclude !== undefined && { excluded: [...new Set(exclude.split(',').filter((name) => name !== ''))] }),
  }
}

function showKeep({ periodMs, forMs }: KeepRule): string {
  const [period = `each ${showSpan(periodMs)}:`] = [...keepPeriods].find(([, ms]) => ms === periodMs) ?? []
  return period + showSpan(forMs)
}

export function showSettings({
  everyMs,
  keep,
  lockMs,
  rate,
  excluded,
  rehearsalBytes,
  awayMs,
}: ArchiveSettings): string {
  return [
    `every ${showSpan(everyMs)}`,
    `keep ${keep.map(showKeep).join(',')}`,
    lockMs === 0 ? 'no lock' : `lock ${showSpan(lockMs)}`,
    ...(awayMs ? [`away up to ${showSpan(awayMs)}`] : []),
    ...(rate === 0 ? [] : [`at most ${showBytes(rate)}/s`]),
    ...(excluded.length === 0 ? [] : [`without ${excluded.join(', ')}`]),
    ...(rehearsalBytes === undefined
      ? []
      : [`rehearsal traffic ${rehearsalBytes === 0 ? 'unlimited' : `${showBytes(rehearsalBytes)} a month`}`]),
  ].join('; ')
}

/** `bytes` is the size of the cluster's data, if it is known. */
export function showTraffic(settings: ArchiveSettings, bytes = 0): string {
  const { rehearsalBytes = rehearsalBytesDefault } = settings
  const { monthBytes, passMs } = rehearsalTraffic(settings, bytes)
  const limit = rehearsalBytes === 0 ? 'about 40 % of the data' : `at most ${showBytes(rehearsalBytes)}`
  const today = `With today's ${showBytes(bytes)}, that is about ${showBytes(Math.round(monthBytes))}, and all data is read once in ${Math.round(passMs / dayMs)} days.`
  return [
    `Rehearsals download ${limit} a month, and each week the metadata and a sample of 256 MiB.`,
    ...(bytes === 0 ? [] : [today]),
    'Your store may charge for that. "holdfast archive set --rehearsal-traffic SIZE" changes the limit.',
  ].join('\n')
}
