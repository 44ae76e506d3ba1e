/** The counters of requests by bucket and by user, and their bounds (docs/operating/usage.md). */

import type { RefusalGroup } from './refusals.ts'

/** The first cluster version that records usage. */
export const usageVersion = 4

export const usageLimits = {
  /** Time between two reports of a process that has served something. */
  reportMs: 2_000,
  /** Buckets, and users, in one report. It bounds the time that applying a report takes from other commands. */
  reportedMax: 500,
  /** Bytes of one bucket in a native client's report. */
  downloadedMax: 2 ** 40,
  /** Buckets, and users, that have their own series of a metric. */
  seriesMax: 250,
} as const

export type UsageKind = 'bucket' | 'user'

/** Stands for no bucket or no user, and for those that no longer exist. */
export const noName = ''

export interface Traffic {
  /** Including those that failed. */
  readonly requests: number
  /** Bytes from clients. */
  readonly receivedBytes: number
  /** Bytes to clients. */
  readonly sentBytes: number
  /** Requests that a request limit refused. */
  readonly throttled: number
}

export const noTraffic: Traffic = { requests: 0, receivedBytes: 0, sentBytes: 0, throttled: 0 }

/** A counter stops at the largest number that can be stored. */
export function addTraffic(a: Traffic, b: Traffic): Traffic {
  const sum = (field: keyof Traffic): number => Math.min(a[field] + b[field], Number.MAX_SAFE_INTEGER)
  return {
    requests: sum('requests'),
    receivedBytes: sum('receivedBytes'),
    sentBytes: sum('sentBytes'),
    throttled: sum('throttled'),
  }
}

export interface ReportedTraffic {
  readonly name: string
  /** The user's number. 0 for a bucket. */
  readonly number: number
  readonly traffic: Traffic
}

/** As the message ReportUsageRequest. */
export interface UsageReport {
  readonly source: string
  readonly sequence: number
  readonly buckets: ReportedTraffic[]
  readonly users: ReportedTraffic[]
  readonly refusals?: RefusalGroup[]
}
