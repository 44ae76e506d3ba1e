/** Scans of the records of usage and request limits. The limits on buckets and users bound each. */

import { decode, type Schema, type TypeOf } from '../../base/schema.ts'
import { limitRecord, usageKeys } from '../../core/meta/usage/schema.ts'
import { scanOf } from '../state/scan.ts'

export interface UsageQueries {
  /** By user number. */
  requestLimits(): Promise<Map<string, TypeOf<typeof limitRecord>>>
}

export function createUsageQueries(current: Parameters<typeof scanOf>[0]): UsageQueries {
  const scan = scanOf(current)
  /** By the rest of the key, which is ASCII. */
  const under = async <T>(prefix: Uint8Array, schema: Schema<T>): Promise<Map<string, T>> =>
    new Map(
      await scan({ gte: prefix, lt: Uint8Array.of(...prefix, 0xff) }, ({ key, value }): [string, T] => [
        String.fromCharCode(...key.subarray(prefix.length)),
        decode(schema, value),
      ]),
    )
  return {
    requestLimits: () => under(usageKeys.limit(), limitRecord),
  }
}
