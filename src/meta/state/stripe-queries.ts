/** Reads of erasure coding policies and stripes. `readStripe` in the core reads one stripe with its members. */

import { decode } from '../../base/schema.ts'
import { prefixEnd } from '../../core/meta/schema/keys.ts'
import {
  type BucketErasureRecord,
  bucketErasureRecord,
  erasureKeyParts,
  erasureKeys,
  type StripeId,
  type StripeRecord,
  stripeRecord,
} from '../../core/meta/stripes/schema.ts'
import type { KvEntry, KvRange } from '../../ports/kv.ts'
import { scanOf } from './scan.ts'

export interface StripeQueries {
  /** The buckets that have a policy or a stripe, by number. */
  erasureBuckets(): Promise<{ bucket: number; record: BucketErasureRecord }[]>
  /** The stripes that were made for a bucket, by id. */
  bucketStripes(bucket: number, from: StripeId, limit: number): Promise<StripeId[]>
  /** All stripes, by id. */
  stripesFrom(from: StripeId, limit: number): Promise<{ id: StripeId; record: StripeRecord }[]>
}

export function createStripeQueries(current: () => { iterate(range: KvRange): AsyncIterable<KvEntry> }): StripeQueries {
  const scan = scanOf(current)
  return {
    erasureBuckets: () =>
      scan({ gte: erasureKeys.bucket(0), lt: prefixEnd('E') }, ({ key, value }) => ({
        bucket: erasureKeyParts.bucket(key),
        record: decode(bucketErasureRecord, value),
      })),
    bucketStripes: (bucket, from, limit) =>
      scan(
        { gte: erasureKeys.bucketStripe(bucket, from), lt: erasureKeys.bucketStripe(bucket + 1, 0), limit },
        ({ key }) => erasureKeyParts.stripe(key),
      ),
    stripesFrom: (from, limit) =>
      scan({ gte: erasureKeys.stripe(from), lt: prefixEnd('Z'), limit }, ({ key, value }) => ({
        id: erasureKeyParts.stripe(key),
        record: decode(stripeRecord, value),
      })),
  }
}
