/** The records and commands of usage and request limits. They exist from cluster version 4 (docs/formats/meta-state.md). */

import { utf8 } from '../../../base/bytes.ts'
import { hex, list, struct, text, type TypeOf, uint } from '../../../base/schema.ts'
import type { UsageKind } from '../../../model/usage/traffic.ts'
import { optional } from '../schema/bucket-settings.ts'

/** Without its optional argument, a key is the prefix of all keys of its kind. */
export const usageKeys = {
  limit: (user?: number): Uint8Array => utf8(`7l${user ?? ''}`),
  /** Each put reads it, so it has a prefix of its own, which is cached (view.ts). */
  stored: (user?: number): Uint8Array => utf8(`9${user ?? ''}`),
  traffic: (kind: UsageKind, name = ''): Uint8Array => utf8(`7${kind === 'bucket' ? 'b' : 'u'}${name}`),
  seriesCounts: (): Uint8Array => utf8('7n'),
  /** Sources share 256 records, so that those of ended processes drop out without a scan. */
  sources: (source: string): Uint8Array => utf8(`7s${source.slice(0, 2)}`),
}

export const limitRecord = struct({ user: text, requestsPerSecond: uint })
export type LimitRecord = TypeOf<typeof limitRecord>

/** The versions that one user wrote. */
export const storedRecord = struct({ objects: uint, bytes: uint })
export type StoredRecord = TypeOf<typeof storedRecord>

const traffic = struct({ requests: uint, receivedBytes: uint, sentBytes: uint, throttled: uint })

/** `series` is what the metrics show under this name: the traffic since it got its own series. */
export const trafficRecord = struct({ total: traffic, series: optional(traffic) })
export type TrafficRecord = TypeOf<typeof trafficRecord>

/** How many names have their own series. */
export const seriesCountsRecord = struct({ bucket: uint, user: uint })

const reportId = { source: hex(16), sequence: uint }

/** The last applied report of each source, newest first. */
export const sourcesRecord = list(struct(reportId))

const reported = list(struct({ name: text, number: uint, traffic }))

export const usageCommands = {
  /** 0 removes the limit. */
  setRequestLimit: { tag: 470, body: struct({ nowMs: uint, user: text, requestsPerSecond: uint }) },
  /** Ignored unless `sequence` is above that of the source's last report. */
  addUsage: { tag: 471, body: struct({ nowMs: uint, ...reportId, buckets: reported, users: reported }) },
}
