/**
 * Keeps removed versions, and forgets them in the order of their removal (docs/RULES.md, undo rules).
 *
 * Invariants: a kept version has one entry in its bucket's queue, and one kept reference to its manifest. The positions
 * of a queue have no gaps, so `apply` walks it with point reads.
 */

import { undoPeriods, undoVersion } from '../../../model/objects/undo.ts'
import { hasManifest, keepManifest, releaseKeptManifest } from '../objects/manifests.ts'
import { refuse, totalLeft } from '../refuse.ts'
import type { Command } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import { type BucketRecord, historyRecord, type ObjectRecord } from '../schema/records.ts'
import { confirmedMs } from '../time/hold.ts'
import { noHold, timeKey, timeRecord } from '../time/schema.ts'
import type { Transaction } from '../view.ts'
import { forgottenVersion, groupOf, groupsOfQueue, withGroups } from './forgotten.ts'
import { clusterUndoOf, entryAt, expiryMs, type Horizon, latestHorizon, queueOf, undoOf } from './read.ts'
import {
  clusterUndoRecord,
  type EntryRecord,
  entryRecord,
  type ForgottenGroup,
  forgottenRecord,
  type KeptRecord,
  keptRecord,
  offsetModulus,
  type QueueRecord,
  queueRecord,
  undoBatchMax,
  undoKeys,
} from './schema.ts'

export const dayMs = 86_400_000
/** A peak is rounded up to this, so that few removals rewrite it. */
const peakStep = 4096

interface Bucket {
  readonly name: string
  readonly before: BucketRecord
}

interface Slot {
  readonly bucket: Bucket
  readonly key: string
  readonly current: ObjectRecord | undefined
}

export function hasUndo(tx: Transaction, { name, before }: Bucket): boolean {
  return tx.cluster().version >= undoVersion && undoOf(tx, name, before.number).periodMs > 0
}

function newQueue({ name, before: { createdMs } }: Bucket): QueueRecord {
  const empty = { first: 0, end: 0, oldestMs: 0, endOffset: 0, objects: 0, bytes: 0 }
  return { name, createdMs, removedMs: 0, ...empty, horizonMs: 0, limitedBy: 'start' }
}

/** A removed bucket ends with its last entry. */
export function putQueue(tx: Transaction, bucket: number, queue: QueueRecord | undefined, changedBytes = 0): void {
  if (queue === undefined || (queue.removedMs !== 0 && queue.first === queue.end)) {
    tx.del(undoKeys.queue(bucket))
    tx.del(undoKeys.period(bucket))
    if (tx.cluster().version >= forgottenVersion) tx.del(undoKeys.forgotten(bucket))
  } else tx.put(undoKeys.queue(bucket), queueRecord, queue)
  tx.effect({ kind: 'undoQueue', bucket, changedBytes })
}

/** Call it before the version leaves its key's history, and before its manifest is released. It refuses nothing. */
export function keepVersion(tx: Transaction, slot: Slot, object: ObjectRecord, sequence: number): void {
  if (!hasUndo(tx, slot.bucket)) return
  const { key } = slot
  const bucket = slot.bucket.before.number
  // Only an import can bring a sequence back. Its two removals would share a key.
  if (object.sequence !== undefined) dropKept(tx, bucket, { key, sequence })
  const old = object === slot.current ? undefined : tx.get(keys.history(bucket, key, sequence), historyRecord)
  const queue = queueOf(tx, bucket) ?? newQueue(slot.bucket)
  const removedMs = Math.max(1, tx.nowMs)
  tx.put(undoKeys.version({ bucket, sequence }, key), keptRecord, {
    position: queue.end,
    removedMs,
    removedIndex: tx.index,
    replacedMs: old?.replacedMs ?? 0,
    isMarker: old?.isMarker ?? false,
    object,
  })
  tx.put(undoKeys.entry(bucket, queue.end), entryRecord, { key, sequence, removedMs, offset: queue.endOffset })
  // Field by field, because repeated spreading gives V8 no stable object shape.
  const longer: QueueRecord = {
    name: queue.name,
    createdMs: queue.createdMs,
    removedMs: queue.removedMs,
    first: queue.first,
    end: queue.end + 1,
    oldestMs: queue.first === queue.end ? removedMs : queue.oldestMs,
    endOffset: (queue.endOffset + object.size) % offsetModulus,
    objects: queue.objects + 1,
    // Copies take no space, so their sizes have no bound.
    bytes: Math.min(queue.bytes + object.size, Number.MAX_SAFE_INTEGER),
    horizonMs: queue.horizonMs,
    limitedBy: queue.limitedBy,
    marked: queue.marked,
  }
  putQueue(tx, bucket, longer, object.size)
  if (hasManifest(object)) keepManifest(tx, object.manifest)
  notePeak(tx)
}

function notePeak(tx: Transaction): void {
  const cluster = clusterUndoOf(tx)
  const day = Math.floor(tx.nowMs / dayMs)
  const last = cluster.peaks.at(-1)
  if (last?.day === day && last.objects >= tx.counters.objects) return
  const earlier = cluster.peaks.slice(-1 - undoPeriods.maxMs / dayMs, last?.day === day ? -1 : undefined)
  const objects = Math.ceil(tx.counters.objects / peakStep) * peakStep
  tx.put(undoKeys.cluster, clusterUndoRecord, { ...cluster, peaks: [...earlier, { day, objects }] })
}

/** Removes and returns a kept version, if it exists. Its entry loses the name. `sinceMs` is as in `releaseKeptManifest`. */
export function dropKept(
  tx: Transaction,
  bucket: number,
  { key, sequence }: Pick<EntryRecord, 'key' | 'sequence'>,
  sinceMs?: number,
): KeptRecord | undefined {
  const at = undoKeys.version({ bucket, sequence }, key)
  const kept = tx.get(at, keptRecord)
  const queue = kept && queueOf(tx, bucket)
  if (kept === undefined || queue === undefined) return undefined
  const { object, position } = kept
  tx.del(at)
  const entry = entryAt(tx, bucket, position)
  if (entry !== undefined) tx.put(undoKeys.entry(bucket, position), entryRecord, { ...entry, key: '' })
  const objects = totalLeft(tx, queue.objects - 1, 'kept versions')
  putQueue(tx, bucket, { ...queue, objects, bytes: Math.max(0, queue.bytes - object.size) }, object.size)
  if (hasManifest(object)) releaseKeptManifest(tx, object.manifest, sinceMs)
  return kept
}

export function moveHorizon(tx: Transaction, bucket: number, horizon: Horizon): void {
  const queue = queueOf(tx, bucket)
  const time = tx.getOr(timeKey, timeRecord, noHold)
  if (queue !== undefined) putQueue(tx, bucket, { ...queue, ...latestHorizon(time, tx.nowMs, [queue, horizon]) })
}

/** What the queue of a bucket has forgotten so far. */
export function forgottenOf(state: Pick<Transaction, 'get'>, bucket: number): readonly ForgottenGroup[] {
  const stored = state.get(undoKeys.forgotten(bucket), forgottenRecord)
  if (stored !== undefined) return stored.groups
  const queue = queueOf(state, bucket)
  return queue === undefined ? [] : groupsOfQueue(queue, entryAt(state, bucket, queue.first)?.offset ?? queue.endOffset)
}

/** Idempotent. It checks the expiry again, because the period may have grown since the leader read it. */
export function forgetKept(tx: Transaction, { bucket, end, cause }: Extract<Command, { kind: 'forgetKept' }>): void {
  if (tx.cluster().deletesHeld) refuse('CONDITION_FAILED', 'deletes are held: undo keeps everything until they resume')
  const before = queueOf(tx, bucket)
  if (before === undefined) return
  const { periodMs } = undoOf(tx, before.name, bucket)
  const time = tx.getOr(timeKey, timeRecord, noHold)
  const passed: Horizon[] = []
  const earlier = tx.cluster().version >= forgottenVersion ? forgottenOf(tx, bucket) : undefined
  const forgotten: ForgottenGroup[] = []
  let { first } = before
  for (; first < Math.min(end, before.end, before.first + undoBatchMax); first++) {
    const entry = entryAt(tx, bucket, first)
    // A recovery may have dropped it.
    if (entry === undefined) continue
    if (cause === 'period' && expiryMs(time, entry.removedMs, periodMs, tx.nowMs) > confirmedMs(tx)) break
    const kept = entry.key === '' ? undefined : dropKept(tx, bucket, entry)
    if (earlier !== undefined && kept?.isMarker === false) forgotten.push(groupOf(entry.key, kept, time, tx.nowMs))
    tx.del(undoKeys.entry(bucket, first))
    passed.push({ horizonMs: entry.removedMs, limitedBy: cause })
  }
  if (earlier !== undefined && first > before.first)
    tx.put(undoKeys.forgotten(bucket), forgottenRecord, { groups: withGroups(earlier, forgotten) })
  const horizon = latestHorizon(time, tx.nowMs, [before, ...passed])
  const oldestMs = entryAt(tx, bucket, first)?.removedMs ?? 0
  putQueue(tx, bucket, { ...(queueOf(tx, bucket) ?? before), first, oldestMs, ...horizon })
  if (cause === 'period') return
  const cluster = clusterUndoOf(tx)
  tx.put(undoKeys.cluster, clusterUndoRecord, { ...cluster, ...latestHorizon(time, tx.nowMs, [cluster, ...passed]) })
}

/** The queue and the period outlast their bucket. */
export function keepBucket(tx: Transaction, bucket: number): void {
  if (tx.cluster().version < undoVersion) return
  const queue = queueOf(tx, bucket)
  putQueue(tx, bucket, queue && { ...queue, removedMs: Math.max(1, tx.nowMs) })
}
