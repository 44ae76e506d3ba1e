/** The owner and the settings of a bucket. */

import { bucketKeys, type BucketSettings, bucketSettingsRecord, noSettings } from '../schema/bucket-settings.ts'
import type { Transaction } from '../view.ts'

/** Comes from memory after the first read, also for a bucket without settings. */
export function getBucketSettings(tx: Transaction, bucket: string): BucketSettings {
  return tx.getOr(bucketKeys.settings(bucket), bucketSettingsRecord, noSettings)
}
