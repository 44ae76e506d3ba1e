/** Compares how much two settings of an archive protect. */

import type { ArchiveSettings } from './spec.ts'

const dayMs = 86_400_000

export interface Protection extends Pick<ArchiveSettings, 'lockMs' | 'everyMs' | 'excluded'> {
  readonly keptMs: number
  readonly awayMs: number
}

/** Only numbers, because a client may have stored any JSON. */
export function protectionOf({ lockMs, everyMs, keep, excluded, awayMs }: ArchiveSettings): Protection {
  const figure = (value: unknown): number => (typeof value === 'number' ? value : 0)
  const keptMs = keep.reduce((most, rule) => Math.max(most, figure(rule?.forMs)), 0)
  return { lockMs: figure(lockMs), everyMs: figure(everyMs), keptMs, excluded, awayMs: figure(awayMs) }
}

export function weakeningsOf(before: Protection, after: Protection): string[] {
  return [
    after.lockMs < before.lockMs && 'a shorter lock',
    after.keptMs < before.keptMs && 'a shorter history',
    // The automatic interval varies up to a day.
    after.everyMs > Math.max(before.everyMs, dayMs) && 'a longer interval',
    after.awayMs > before.awayMs && 'a longer time away',
    after.excluded.some((bucket) => !before.excluded.includes(bucket)) && 'fewer buckets',
  ].flatMap((text) => text || [])
}
