/** Reads the usage of buckets and users from the state. */

import { bucketsMax } from '../../core/meta/objects/buckets.ts'
import {
  limitRecord,
  type StoredRecord,
  storedRecord,
  type TrafficRecord,
  trafficRecord,
  usageKeys,
} from '../../core/meta/usage/schema.ts'
import { accessLimits } from '../../model/access/rules.ts'
import { noName, noTraffic, type Traffic } from '../../model/usage/traffic.ts'
import type { MetaPoints, MetaQueries } from '../state/queries.ts'

/** As the message UsageEntry, with the counters for the metrics. */
export interface UsageEntry extends StoredRecord {
  readonly name: string
  readonly traffic: Traffic
  readonly series: Traffic | undefined
  readonly requestsPerSecond: number
}

function entryOf(name: string, stored?: StoredRecord, record?: TrafficRecord, requestsPerSecond = 0): UsageEntry {
  const { objects = 0, bytes = 0 } = stored ?? {}
  return { name, objects, bytes, traffic: record?.total ?? noTraffic, series: record?.series, requestsPerSecond }
}

/** 0 if the user has no limit. */
export function requestLimitOf({ records }: MetaPoints, user: number): number {
  return records.get(usageKeys.limit(user), limitRecord)?.requestsPerSecond ?? 0
}

export function usageOfBucket(points: MetaPoints, name: string): UsageEntry | undefined {
  const bucket = points.bucket(name)
  return bucket && entryOf(name, bucket, points.records.get(usageKeys.traffic('bucket', name), trafficRecord))
}

export function usageOfUser(points: MetaPoints, name: string): UsageEntry | undefined {
  const number = points.user(name)?.number
  if (number === undefined) return undefined
  const stored = points.records.get(usageKeys.stored(number), storedRecord)
  const traffic = points.records.get(usageKeys.traffic('user', name), trafficRecord)
  return entryOf(name, stored, traffic, requestLimitOf(points, number))
}

/** Sorted by name, and then the entry without one. */
export async function usageOfBuckets(queries: MetaQueries): Promise<UsageEntry[]> {
  // The bucket of volumes does not count towards the limit.
  const buckets = await queries.buckets('', bucketsMax + 1)
  const traffic = await queries.traffic('bucket')
  const named = buckets.map(({ name, record }) => entryOf(name, record, traffic.get(name)))
  return [...named, entryOf(noName, undefined, traffic.get(noName))]
}

/** Like `usageOfBuckets`. The last entry has the rest of the cluster's totals, so `queries` must read one snapshot. */
export async function usageOfUsers(queries: MetaQueries): Promise<UsageEntry[]> {
  const users = await queries.users('', accessLimits.usersMax)
  const stored = await queries.storedByWriter()
  const traffic = await queries.traffic('user')
  const limits = await queries.requestLimits()
  const cluster = await queries.applied()
  const named = users.map(({ name, record: { number } }) =>
    entryOf(name, stored.get(`${number}`), traffic.get(name), limits.get(`${number}`)?.requestsPerSecond),
  )
  const rest = (field: keyof StoredRecord): number => Math.max(0, (cluster?.[field] ?? 0) - sumOf(named, field))
  return [...named, entryOf(noName, { objects: rest('objects'), bytes: rest('bytes') }, traffic.get(noName))]
}

export function sumOf(entries: readonly UsageEntry[], field: keyof StoredRecord): number {
  return entries.reduce((sum, entry) => sum + entry[field], 0)
}
