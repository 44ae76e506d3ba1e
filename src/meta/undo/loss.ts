/** Tells which objects of a past time undo cannot return (docs/RULES.md, undo rule 2). */

import { massDeleteKeys, massDeleteRecord } from '../../core/meta/mass-delete/schema.ts'
import { isPostdated } from '../../core/meta/time/hold.ts'
import { lossDuring, lossIn, type Selection, type Span } from '../../core/meta/undo/forgotten.ts'
import { forgottenOf } from '../../core/meta/undo/queue.ts'
import { clusterUndoOf, pastMs, queueOf, undoOf } from '../../core/meta/undo/read.ts'
import { sumOfLosses, uncountedLoss, type UndoLoss } from '../../model/objects/undo.ts'
import type { MetaPoints } from '../state/queries.ts'

interface Bucket {
  readonly name: string
  readonly number: number
}

/** Set if objects may have been removed since `atMs` of which undo has no count. */
function gapOf(points: MetaPoints, { name, number }: Bucket, atMs: number, nowMs: number): UndoLoss | undefined {
  const { records } = points
  const present = points.bucket(name)
  const exists = present?.number === number
  const createdMs = exists ? present.createdMs : queueOf(records, number)?.createdMs
  // A removed bucket loses its queue with its last kept version.
  if (createdMs === undefined) return uncountedLoss(atMs)
  const past = (dateMs: number): number => pastMs(points.time(), dateMs, nowMs)
  if (atMs < createdMs && !isPostdated(createdMs, nowMs)) {
    // Only the record of a mass delete tells of an earlier bucket with this name.
    const finding = records.get(massDeleteKeys.of(name), massDeleteRecord)?.finding
    const earlier = finding?.burst.bucketNumber ?? number
    const isGone = earlier < number && queueOf(records, earlier) === undefined
    return isGone && atMs < (finding?.foundMs ?? 0) ? uncountedLoss(atMs) : undefined
  }
  // The versions tell the past, as they do without undo.
  if (exists && points.bucketSettings(name).versioning === 'Enabled') return undefined
  const { periodMs, sinceMs } = undoOf(records, name, number)
  const startMs = Math.max(past(sinceMs), past(clusterUndoOf(records).restoredMs))
  return periodMs === 0 || atMs < startMs ? uncountedLoss(atMs, Math.min(createdMs, atMs)) : undefined
}

/** Undefined if undo has given up nothing that was current at the time. */
export function lossOf(points: MetaPoints, bucket: Bucket, selection: Selection, nowMs: number): UndoLoss | undefined {
  const counted = lossIn(forgottenOf(points.records, bucket.number), selection)
  return sumOfLosses(counted, gapOf(points, bucket, selection.atMs, nowMs))
}

/** Without a pause, the span begins no earlier than the period, so that versions which have expired do not count. */
export function lossOfSpan(
  points: MetaPoints,
  { name, number }: Bucket,
  span: Span,
  nowMs: number,
): UndoLoss | undefined {
  const { records } = points
  const atMs = span.pauseMs > 0 ? span.atMs : Math.max(span.atMs, nowMs - undoOf(records, name, number).periodMs)
  return lossDuring(forgottenOf(records, number), { ...span, atMs })
}
