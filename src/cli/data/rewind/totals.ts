/** Counts the outcomes of a rewind and words them. The console uses it too. */

import type { RewindAction, RewindStep } from '../../../sdk/rewind/types.ts'
import { plural, showBytes } from '../../format.ts'

export type Totals = Readonly<Record<RewindAction | 'same' | 'leftOut' | 'bytes', number>>

export const noTotals: Totals = {
  restore: 0,
  delete: 0,
  newer: 0,
  changed: 0,
  unknown: 0,
  failed: 0,
  same: 0,
  leftOut: 0,
  bytes: 0,
}

export function withStep(before: Totals, { outcomes, same, leftOut = [] }: RewindStep): Totals {
  const totals = { ...before, same: before.same + same, leftOut: before.leftOut + leftOut.length }
  for (const { action, size = 0 } of outcomes) {
    totals[action]++
    totals.bytes += size
  }
  return totals
}

export function showTotals(totals: Totals, isPlan: boolean): string {
  const others: readonly (readonly [number, string])[] = [
    [totals.delete, isPlan ? 'to delete' : 'deleted'],
    [totals.same, 'unchanged'],
    [totals.newer, 'newer and kept'],
    [totals.leftOut, 'written and deleted since, and left out'],
    [totals.changed, 'changed meanwhile and skipped'],
    [totals.unknown, 'skipped for missing history'],
    [totals.failed, 'failed'],
  ]
  return [
    `${plural(totals.restore, 'object')} ${isPlan ? 'to restore' : 'restored'} (${showBytes(totals.bytes)})`,
    ...others.filter(([count]) => count > 0).map(([count, text]) => `${count} ${text}`),
  ].join(', ')
}

/** With milliseconds, so that the text names the same time when it is given back. */
export function exactTime(timeMs: number): string {
  return new Date(timeMs).toISOString()
}
