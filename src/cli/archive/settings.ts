/** Reads and shows the settings of an archive. */

import { parseBytes } from '../../config/units.ts'
import type { KeepRule } from '../../model/archive/points.ts'
import type { ArchiveSettings } from '../../model/archive/spec.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { parseTime } from '../context.ts'
import { showBytes } from '../format.ts'
import { showSpan } from './facts.ts'

export type SettingFlags = Readonly<Partial<Record<'every' | 'keep' | 'lock' | 'rate' | 'exclude', string>>>

const dayMs = 86_400_000
const periods = new Map([
  ['', 0],
  ['hourly:', dayMs / 24],
  ['daily:', dayMs],
  ['weekly:', 7 * dayMs],
  ['monthly:', 30 * dayMs],
])

function parseKeep(rule: string): KeepRule {
  const at = rule.indexOf(':') + 1
  const periodMs = periods.get(rule.slice(0, at).trim())
  if (periodMs !== undefined) return { periodMs, forMs: parseTime(rule.slice(at), '--keep', 36_500 * dayMs) }
  throw new StoreError('USAGE', `--keep ${quote(rule)} has an unknown period: use hourly, daily, weekly or monthly`)
}

function parseRate(text: string): number {
  const rate = parseBytes(text.replace(/\/s$/, ''))
  if (rate) return rate
  throw new StoreError('USAGE', `--rate ${quote(text)} is not a rate: write for example 20MiB, or none`)
}

export function parseSettings({ every, keep, lock, rate, exclude }: SettingFlags): Partial<ArchiveSettings> {
  return {
    ...(every !== undefined && { everyMs: every === 'auto' ? 0 : parseTime(every, '--every', 365 * dayMs) }),
    ...(keep !== undefined && { keep: keep.split(',').map(parseKeep) }),
    ...(lock !== undefined && { lockMs: lock === 'none' ? 0 : parseTime(lock, '--lock', 3650 * dayMs) }),
    ...(rate !== undefined && { rate: rate === 'none' ? 0 : parseRate(rate) }),
    ...(exclude !== undefined && { excluded: [...new Set(exclude.split(',').filter((name) => name !== ''))] }),
  }
}

function showKeep({ periodMs, forMs }: KeepRule): string {
  const [period = `each ${showSpan(periodMs)}:`] = [...periods].find(([, ms]) => ms === periodMs) ?? []
  return period + showSpan(forMs)
}

export function showSettings({ everyMs, keep, lockMs, rate, excluded }: ArchiveSettings): string {
  return [
    `every ${showSpan(everyMs)}`,
    `keep ${keep.map(showKeep).join(',')}`,
    lockMs === 0 ? 'no lock' : `lock ${showSpan(lockMs)}`,
    ...(rate === 0 ? [] : [`at most ${showBytes(rate)}/s`]),
    ...(excluded.length === 0 ? [] : [`without ${excluded.join(', ')}`]),
  ].join('; ')
}
