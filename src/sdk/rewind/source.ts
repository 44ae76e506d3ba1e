/** Finds what undo keeps for a rewind. The time chooses among the buckets that have had one name. */

import { isStoreError, StoreError } from '../../model/errors.ts'
import { undoVersion, usableReachMs } from '../../model/objects/undo.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { Call, ClusterVersion } from '../meta/cluster-version.ts'
import { exactDate, readTime, type TimeReading } from './time.ts'
import type { RewindOptions } from './types.ts'

type BucketUndo = holdfast.v1.BucketUndo

export interface Source {
  /** Set if the time had to be resolved. */
  readonly time?: TimeReading
  readonly kept?: BucketUndo
  /** Why there is no `kept`, and what helps. */
  readonly lack?: string
  readonly warnings: readonly string[]
}

const lifetimesMax = 3

function showLifetimes(removed: readonly BucketUndo[]): string {
  return removed
    .slice(-lifetimesMax)
    .map(({ createdMs, removedMs }) => `from ${exactDate(createdMs)} to ${exactDate(removedMs)}`)
    .join(' and ')
}

export function horizonWarning(horizonMs: number, limitedBy = ''): string {
  const reachMs = limitedBy === 'period' ? usableReachMs({ horizonMs, limitedBy }) : horizonMs
  return `undo reaches back only to ${exactDate(reachMs)}, so the result may be incomplete: versions that were removed before then are missing`
}

function choose(name: string, buckets: readonly BucketUndo[], time: TimeReading): Source {
  const { atMs } = time
  if (buckets.length === 0) return { lack: 'undo keeps nothing of a bucket with this name', warnings: [] }
  const later = buckets.filter(({ removedMs }) => removedMs > atMs)
  const kept = later.find(({ createdMs }) => createdMs <= atMs) ?? buckets.find(({ removedMs }) => removedMs === 0)
  if (kept === undefined) {
    const advice = `it existed ${showLifetimes(buckets)}, so choose a time in between, before its objects were deleted, or run "holdfast undo ${name}"`
    throw new StoreError('NOT_FOUND', `bucket ${name} did not exist at ${exactDate(atMs)}: ${advice}`)
  }
  if (kept.removedMs !== 0) return { time, kept, warnings: [] }
  const removed = buckets.filter(({ removedMs }) => removedMs !== 0)
  const warnings: string[] = []
  if (removed.length > 0) {
    warnings.push(`another bucket ${name} existed ${showLifetimes(removed)}: such a time and --into bring it back`)
  }
  if (kept.periodMs === 0) return { lack: `undo is off: "holdfast bucket undo ${name} 7d" turns it on`, warnings }
  if (atMs < kept.createdMs) warnings.unshift(`bucket ${name} was created later, at ${exactDate(kept.createdMs)}`)
  return { time, kept, warnings }
}

export async function findSource(
  { meta, version }: { readonly meta: MetaCaller; readonly version: ClusterVersion },
  bucket: string,
  { at, timeZone }: RewindOptions,
  call: Call,
): Promise<Source> {
  if (!(await version.reaches(undoVersion, call))) {
    return { lack: `undo needs cluster version ${undoVersion}: see "holdfast upgrade"`, warnings: [] }
  }
  try {
    const { buckets, timeMs } = await meta.call('getUndo', { bucket }, call)
    return choose(bucket, buckets, readTime(at, timeMs, { timeZone }))
  } catch (error) {
    if (!isStoreError(error) || error.code !== 'PERMISSION_DENIED') throw error
    return { lack: 'undo may keep deleted objects, but needs holdfast:Undo: ask an administrator', warnings: [] }
  }
}
