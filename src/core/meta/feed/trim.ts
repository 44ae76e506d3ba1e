/**
 * Trims a change feed by age and count, and removes the feed of a bucket that no longer has one.
 *
 * Invariants: the changes of one entry are trimmed together. One entry removes at most `removedMax` records. What is due
 * follows from the state and the entry's time, so the command is idempotent.
 */

import type { FeedConfig } from '../../../model/replication/changes.ts'
import type { RecordReader } from '../objects/versions.ts'
import { bucketKeys, bucketSettingsRecord } from '../schema/bucket-settings.ts'
import { keys } from '../schema/keys.ts'
import { bucketRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'
import { type ChangeRecord, changeRecord, type FeedHead, feedHead, feedKeys } from './schema.ts'
import { confirmedMs } from '../time/hold.ts'

const removedMax = 2048

/** Undefined if the feed is off or its bucket is deleted. */
function configOf(state: RecordReader, number: number, { bucket }: FeedHead): FeedConfig | undefined {
  if (state.get(keys.bucket(bucket), bucketRecord)?.number !== number) return undefined
  return state.get(bucketKeys.settings(bucket), bucketSettingsRecord)?.feed
}

function changeAt(state: RecordReader, number: number, position: number): ChangeRecord | undefined {
  return state.get(feedKeys.change(number, position), changeRecord)
}

export interface TrimWork {
  /** The earliest time at which `trimFeed` has work. 0: now. */
  readonly dueMs: number
  /** Trimmed changes wait for their removal. */
  readonly isRemoving: boolean
}

/** Undefined if `trimFeed` has no work until the feed changes. */
export function trimWork(state: RecordReader, number: number): TrimWork | undefined {
  const head = state.get(feedKeys.head(number), feedHead)
  if (head === undefined) return undefined
  const config = configOf(state, number, head)
  if (config === undefined || head.stored < head.first) return { dueMs: 0, isRemoving: true }
  if (head.first === head.end) return undefined
  const oldest = changeAt(state, number, head.first)
  const isDue = oldest === undefined || head.end - head.first > config.maxChanges
  return { dueMs: isDue ? 0 : oldest.timeMs + config.maxAgeMs + 1, isRemoving: false }
}

/** The oldest position to keep, by binary search. A change that a recovery lost counts as due. */
function firstKept(tx: Transaction, number: number, head: FeedHead, { maxAgeMs, maxChanges }: FeedConfig): number {
  const nowMs = confirmedMs(tx)
  let low = Math.max(head.first, head.end - maxChanges)
  const lastIndex = low > head.first ? (changeAt(tx, number, low - 1)?.index ?? 0) : 0
  if (changeAt(tx, number, low) === undefined) low = Math.min(low + 1, head.end)
  for (let high = head.end; low < high;) {
    const middle = low + Math.floor((high - low) / 2)
    const change = changeAt(tx, number, middle)
    if (change === undefined || change.index <= lastIndex || nowMs - change.timeMs > maxAgeMs) low = middle + 1
    else high = middle
  }
  return low
}

export function trimFeed(tx: Transaction, number: number): void {
  const at = feedKeys.head(number)
  const head = tx.get(at, feedHead)
  if (head === undefined) return
  const config = configOf(tx, number, head)
  const first = config === undefined ? head.end : firstKept(tx, number, head, config)
  const stored = Math.min(first, head.stored + removedMax)
  for (let position = head.stored; position < stored; position++) tx.del(feedKeys.change(number, position))
  if (config === undefined && stored === head.end) tx.del(at)
  else tx.put(at, feedHead, { ...head, stored, first })
}
