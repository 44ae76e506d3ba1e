/** Scans of the records of usage and request limits. The limits on buckets and users bound each. */

import { decode, type Schema } from '../../base/schema.ts'
import {
  type LimitRecord,
  limitRecord,
  type StoredRecord,
  storedRecord,
  type TrafficRecord,
  trafficRecord,
  usageKeys,
} from '../../core/meta/usage/schema.ts'
import type { UsageKind } from '../../model/usage/traffic.ts'
import { scanOf } from '../state/scan.ts'

export interface UsageQueries {
  /** By user number. */
  requestLimits(): Promise<Map<string, LimitRecord>>
  /** By user number. */
  storedByWriter(): Promise<Map<string, StoredRecord>>
  /** By name. */
  traffic(kind: UsageKind): Promise<Map<string, TrafficRecord>>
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
    storedByWriter: () => under(usageKeys.stored(), storedRecord),
    traffic: (kind) => under(usageKeys.traffic(kind), trafficRecord),
  }
}
