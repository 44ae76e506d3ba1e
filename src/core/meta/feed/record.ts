/** Appends to the change feed of a bucket, in the entry that makes the change. */

import { keys } from '../schema/keys.ts'
import { bucketRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'
import { type ChangeRecord, changeRecord, type FeedHead, feedHead, feedKeys, totalsModulus } from './schema.ts'

/** Starts a new life of the feed, in which no earlier cursor is valid. Changes of an earlier life count as trimmed. */
export function startFeed(tx: Transaction, bucket: string): void {
  const number = tx.get(keys.bucket(bucket), bucketRecord)?.number
  if (number === undefined) return
  const at = feedKeys.head(number)
  const head = tx.get(at, feedHead) ?? newHead(tx, bucket)
  tx.put(at, feedHead, { ...head, life: tx.index, first: head.end })
}

/** Tells the leader that the feed's limits have changed, or that it has ended. Call it while the bucket exists. */
export function announceFeed(tx: Transaction, bucket: string): void {
  const number = tx.get(keys.bucket(bucket), bucketRecord)?.number
  if (number !== undefined) tx.effect({ kind: 'feed', bucket: number })
}

function newHead(tx: Transaction, bucket: string): FeedHead {
  return { bucket, life: tx.index, stored: 0, first: 0, end: 0, bytes: 0 }
}

/** The bucket must have a feed. For a version, use `recordChange` in objects/versions.ts. */
export function appendChange(
  tx: Transaction,
  bucket: string,
  number: number,
  recordOf: (bytesBefore: number) => ChangeRecord,
): void {
  const at = feedKeys.head(number)
  // A recovery may have dropped the head.
  const { life, stored, first, end, bytes } = tx.get(at, feedHead) ?? newHead(tx, bucket)
  const record = recordOf(bytes)
  const added = record.kind === 'put' ? record.size % totalsModulus : 0
  tx.put(at, feedHead, { bucket, life, stored, first, end: end + 1, bytes: (bytes + added) % totalsModulus })
  tx.put(feedKeys.change(number, end), changeRecord, record)
  tx.effect({ kind: 'feed', bucket: number })
}
