/** Reads of erasure coding policies and stripes. `readStripe` in the core reads one stripe with its members. */

import { concatBytes } from '../../base/bytes.ts'
import { decode } from '../../base/schema.ts'
import {
  conversionKeys,
  type ConversionRecord,
  conversionRecord,
  type QueuedVersion,
  queuedVersion,
} from '../../core/meta/conversion/schema.ts'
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
  /** The buckets that have a conversion queue, by number. */
  conversions(): Promise<{ bucket: number; record: ConversionRecord }[]>
  /** Oldest first. */
  queuedVersions(
    bucket: number,
    isParked: boolean,
    after: QueuedVersion | undefined,
    limit: number,
  ): Promise<QueuedVersion[]>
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
    conversions: () =>
      scan({ gte: conversionKeys.bucket(0), lt: conversionKeys.bucketsEnd() }, ({ key, value }) => ({
        bucket: conversionKeys.bucketOf(key),
        record: decode(conversionRecord, value),
      })),
    queuedVersions: (bucket, isParked, after, limit) => {
      const { gte, lt } = conversionKeys.versions(bucket, isParked)
      const from = after && concatBytes([conversionKeys.version(bucket, isParked, after), Uint8Array.of(0)])
      return scan({ gte: from ?? gte, lt, limit }, ({ value }) => decode(queuedVersion, value))
    },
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
