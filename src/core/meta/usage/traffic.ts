/**
 * Adds reported traffic to the counters of buckets and users.
 *
 * Invariants: a report counts once. Each request is in exactly one total and was added to exactly one series of each kind.
 * No counter falls. Only a name that exists has a record, and it keeps its series for as long.
 */

import {
  addTraffic,
  noName,
  noTraffic,
  type Traffic,
  type UsageKind,
  usageLimits,
} from '../../../model/usage/traffic.ts'
import { userRecord } from '../schema/access-records.ts'
import type { Command } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import { bucketRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'
import { seriesCountsRecord, sourcesRecord, trafficRecord, usageKeys } from './schema.ts'

/** In one record, so about 4,000 in all. A repeated report of a source that has dropped out would count again. */
const sourcesMax = 16

export function addUsage(
  tx: Transaction,
  { source, sequence, buckets, users }: Extract<Command, { kind: 'addUsage' }>,
): void {
  const at = usageKeys.sources(source)
  const sources = tx.get(at, sourcesRecord) ?? []
  if (sources.some((one) => one.source === source && one.sequence >= sequence)) return
  const others = sources.filter((one) => one.source !== source)
  tx.put(at, sourcesRecord, [{ source, sequence }, ...others].slice(0, sourcesMax))
  for (const { name, traffic } of buckets) {
    if (tx.get(keys.bucket(name), bucketRecord) !== undefined) addToName(tx, 'bucket', name, traffic)
    else addToOther(tx, 'bucket', traffic, traffic)
  }
  for (const { name, number, traffic } of users) {
    if (tx.get(keys.user(name), userRecord)?.number === number) addToName(tx, 'user', name, traffic)
    else addToOther(tx, 'user', traffic, traffic)
  }
}

/** For a bucket or a user that is deleted. Without a record it writes nothing, like members of an earlier release. */
export function forgetTraffic(tx: Transaction, kind: UsageKind, name: string): void {
  const at = usageKeys.traffic(kind, name)
  const record = tx.get(at, trafficRecord)
  if (record === undefined) return
  tx.del(at)
  // In a series, the old traffic would look like a burst of new requests.
  addToOther(tx, kind, record.total, noTraffic)
  if (record.series !== undefined) countSeries(tx, kind, -1)
}

function addToName(tx: Transaction, kind: UsageKind, name: string, traffic: Traffic): void {
  const at = usageKeys.traffic(kind, name)
  const before = tx.get(at, trafficRecord)
  const series = before?.series ?? (countSeries(tx, kind, 1) ? noTraffic : undefined)
  const total = addTraffic(before?.total ?? noTraffic, traffic)
  tx.put(at, trafficRecord, { total, series: series && addTraffic(series, traffic) })
  if (series === undefined) addToOther(tx, kind, noTraffic, traffic)
}

function addToOther(tx: Transaction, kind: UsageKind, toTotal: Traffic, toSeries: Traffic): void {
  const at = usageKeys.traffic(kind, noName)
  const { total = noTraffic, series = noTraffic } = tx.get(at, trafficRecord) ?? {}
  tx.put(at, trafficRecord, { total: addTraffic(total, toTotal), series: addTraffic(series, toSeries) })
}

/** False if no series is free. */
function countSeries(tx: Transaction, kind: UsageKind, change: 1 | -1): boolean {
  const at = usageKeys.seriesCounts()
  const counts = tx.get(at, seriesCountsRecord) ?? { bucket: 0, user: 0 }
  if (counts[kind] + change > usageLimits.seriesMax) return false
  tx.put(at, seriesCountsRecord, { ...counts, [kind]: Math.max(0, counts[kind] + change) })
  return true
}
