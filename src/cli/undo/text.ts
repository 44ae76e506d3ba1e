/** How far undo reaches, in words. */

import { type UndoLimit, usableReachMs } from '../../model/objects/undo.ts'
import type { BucketUndo, UndoList, UndoReach, UndoStatus } from '../../sdk/undo/types.ts'
import { showSpan } from '../archive/facts.ts'
import { plural, showBytes, showTime, table } from '../format.ts'

const limitWords: Readonly<Record<UndoLimit, string>> = {
  start: 'when it began',
  period: 'the full period',
  space: 'limited by space',
  erase: 'limited by an erase',
  metadata: 'limited by the room for metadata',
}

export function showPeriod(periodMs: number): string {
  return periodMs === 0 ? 'off' : showSpan(periodMs)
}

export function showVersions({ objects, bytes }: Pick<UndoReach, 'objects' | 'bytes'>): string {
  return `${plural(objects, 'version')} (${showBytes(bytes)})`
}

export function showUndoStatus(undo: UndoStatus): string {
  const { horizonMs, limitedBy, defaultPeriodMs, bucketsOff } = undo
  if (horizonMs === 0 && defaultPeriodMs === 0) return 'off'
  const reach =
    horizonMs === 0
      ? `${showPeriod(defaultPeriodMs)} for new buckets`
      : `back to ${showTime(usableReachMs(undo))} UTC, ${limitWords[limitedBy]}; keeps ${showVersions(undo)}`
  return bucketsOff === 0 ? reach : `${reach}; off in ${plural(bucketsOff, 'bucket')}`
}

export function showReach({ periodMs, horizonMs, createdMs, limitedBy }: BucketUndo): string {
  if (periodMs === 0) return '-'
  const reachMs = usableReachMs({ horizonMs, limitedBy })
  const creationMs = usableReachMs({ horizonMs: createdMs, limitedBy: 'start' })
  return reachMs <= creationMs && horizonMs <= createdMs
    ? `${showTime(creationMs)}, its creation`
    : `${showTime(reachMs)}, ${limitWords[limitedBy]}`
}

export function showUndoList({ buckets, defaultPeriodMs }: UndoList): string {
  if (buckets.length === 0) return `no buckets; the default is ${showPeriod(defaultPeriodMs)}`
  const hasRemoved = buckets.some(({ removedMs }) => removedMs > 0)
  const rows = buckets.map((one) => [
    one.name,
    `${showPeriod(one.periodMs)}${one.isDefault ? ' (default)' : ''}`,
    String(one.objects),
    showBytes(one.bytes),
    showReach(one),
    one.removedMs === 0 ? '' : showTime(one.removedMs),
  ])
  const header = ['BUCKET', 'PERIOD', 'KEPT', 'SIZE', 'BACK TO (UTC)', hasRemoved ? 'REMOVED' : '']
  const advice = '\n\nTo bring a removed bucket back: holdfast undo BUCKET'
  return table(header, rows, ['KEPT', 'SIZE']) + (hasRemoved ? advice : '')
}
