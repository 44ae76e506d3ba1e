/** Switches a feed on for a feature that depends on it. */

import { feedDefault } from '../../../model/replication/changes.ts'
import { changeSettings, getBucketSettings } from '../access/bucket-settings.ts'
import { mustBucket } from '../objects/buckets.ts'
import { noSettings } from '../schema/bucket-settings.ts'
import type { Transaction } from '../view.ts'

/** Gives a bucket without a feed one with the default limits. Call it before `openSlot`. Throws NOT_FOUND. */
export function ensureFeed(tx: Transaction, bucket: string): void {
  mustBucket(tx, bucket)
  if (getBucketSettings(tx, bucket).feed !== undefined) return
  changeSettings(tx, bucket, { set: noSettings, documents: [], removed: [], feed: feedDefault })
}
