/**
 * Scans one bucket for what its lifecycle rules have expired. It reads only the prefixes and the kinds of record that
 * an enabled rule concerns. The steps need not be consistent with each other, because `apply` checks each target again.
 */

import { concatBytes, utf8 } from '../../../base/bytes.ts'
import {
  currentExpiry,
  expiresVersions,
  type Expiry,
  type Filtered,
  markerExpiry,
  noncurrentExpiry,
  prefixesOf,
  uploadExpiry,
} from '../../../core/object/expiry.ts'
import { plainSizeOf, sequenceOf, versionIdOf } from '../../../core/meta/objects/versions.ts'
import { keys } from '../../../core/meta/schema/keys.ts'
import type { Expired } from '../../../core/meta/schema/lifecycle-commands.ts'
import type { HistoryRecord, ObjectRecord } from '../../../core/meta/schema/records.ts'
import { uploadKeys } from '../../../core/meta/schema/upload-records.ts'
import { nullVersionId } from '../../../model/objects/attributes.ts'
import type { LifecycleRule } from '../../../model/objects/bucket-config.ts'
import { sideOfSequence } from '../../../model/replication/sequence.ts'
import type { MetaQueries } from '../../state/queries.ts'
import type { LifecycleCursor } from '../../../core/meta/work/schema.ts'

/** The records that one step reads. Few, because the node answers no client while it decodes and judges them. */
export const stepRecords = 128
/** Stored in cursors. */
const parts = { current: 0, history: 1, uploads: 2 } as const

export interface Scan {
  readonly queries: Pick<MetaQueries, 'objects' | 'history' | 'multipartUploads'>
  readonly bucketNumber: number
  readonly rules: readonly LifecycleRule[]
  readonly nowMs: number
  readonly dayMs: number
  /** Undefined unless the bucket is paired. */
  readonly side: number | undefined
  readonly isFuture: (dateMs: number) => boolean
  /** When the age of a record begins that this cluster has dated. A wrong clock may have given it a wrong date. */
  readonly startOf: (dateMs: number) => number
  /** From an earlier scan with the same rules. */
  readonly cursor?: LifecycleCursor | undefined
  /** Called before a step is yielded, with the cursor that holds once its targets are dealt with. */
  readonly onStep?: (cursor: LifecycleCursor, records: number) => void
  /** Called for each version that is due and locked. */
  readonly onLocked?: () => void
  /** Only for a preview. A real scan has expired the current versions before it reads the older ones. */
  readonly unexpired?: { readonly isSuspended: boolean; current(key: string): ObjectRecord | undefined }
}

type Steps = AsyncGenerator<Expired[], void, void>

/** `positionOf` gives the bytes of an entry's key that follow the bucket. */
async function* steps<Entry extends { readonly key: string }>(
  { cursor, onStep }: Scan,
  part: number,
  rules: readonly LifecycleRule[],
  read: (prefix: Uint8Array, from: Uint8Array) => Promise<Entry[]>,
  positionOf: (entry: Entry) => Uint8Array,
  judge: (entry: Entry) => Expired | undefined,
): Steps {
  for (const [at, prefix] of prefixesOf(rules).map(utf8).entries()) {
    const order = cursor === undefined ? 1 : part - cursor.part || at - cursor.prefix
    if (order < 0) continue
    for (let from = order === 0 && cursor?.from.length ? cursor.from : prefix; ;) {
      const entries = await read(prefix, from)
      // The cursor repeats the last key, because its versions are counted from the newest.
      const lastKey = entries.at(-1)?.key
      if (lastKey !== undefined) onStep?.({ part, prefix: at, from: utf8(lastKey) }, entries.length)
      yield entries.flatMap((entry) => judge(entry) ?? [])
      const last = entries[stepRecords - 1]
      if (last === undefined) break
      from = concatBytes([positionOf(last), Uint8Array.of(0)])
    }
  }
}

function isDue(scan: Scan, expiry: Expiry | undefined): expiry is Expiry {
  return expiry !== undefined && expiry.atMs <= scan.nowMs
}

function filteredOf(key: string, object: ObjectRecord): Filtered {
  return { key, size: plainSizeOf(object), tags: object.attributes?.tags }
}

/** Unless it keeps its age, a copy ages from its arrival, so that a wrong clock at the other site cannot expire it early. */
function ageStartMs(scan: Scan, object: ObjectRecord): number {
  const { modifiedMs, importedMs } = object
  if (object.keepsAge === true) return Math.min(modifiedMs, scan.startOf(importedMs ?? modifiedMs))
  if (importedMs !== undefined) return Math.max(scan.startOf(importedMs), scan.isFuture(modifiedMs) ? 0 : modifiedMs)
  // A copy from before cluster version 4 has only the other site's date.
  const isCopy =
    scan.side !== undefined && object.sequence !== undefined && sideOfSequence(object.sequence) !== scan.side
  return isCopy ? modifiedMs : scan.startOf(modifiedMs)
}

function expiresCurrent(rule: LifecycleRule): boolean {
  return rule.expireDays !== undefined || rule.expireAtMs !== undefined
}

function isCurrentDue(scan: Scan, key: string, record: ObjectRecord): boolean {
  const version = { ...filteredOf(key, record), modifiedMs: ageStartMs(scan, record) }
  return isDue(scan, currentExpiry(scan.rules, version, scan.dayMs))
}

function currentVersions(scan: Scan): Steps {
  const rules = scan.rules.filter(expiresCurrent)
  return steps(
    scan,
    parts.current,
    rules,
    (prefix, from) => scan.queries.objects(scan.bucketNumber, prefix, from, stepRecords),
    ({ key }) => utf8(key),
    ({ key, record }) =>
      isCurrentDue(scan, key, record) ? { kind: 'current', key, version: record.version } : undefined,
  )
}

/** Only saves log entries: `apply` enforces the lock. */
function isLocked({ attributes, localRetention }: ObjectRecord, nowMs: number): boolean {
  return (
    attributes?.legalHold === true ||
    Math.max(attributes?.retention?.untilMs ?? 0, localRetention?.untilMs ?? 0) > nowMs
  )
}

/**
 * What the pending expiry of a key's current version does to the older ones. It becomes the newest of them. With
 * suspended versioning, its delete marker replaces the null version.
 */
function pendingExpiry(scan: Scan, key: string): { count: number; losesNull: boolean } {
  const current = scan.unexpired?.current(key)
  if (current === undefined || !isCurrentDue(scan, key, current)) return { count: 0, losesNull: false }
  const losesNull = scan.unexpired?.isSuspended === true
  return { count: losesNull && versionIdOf(current) === nullVersionId ? 0 : 1, losesNull }
}

function history(scan: Scan): Steps {
  const { bucketNumber, dayMs } = scan
  const rules = scan.rules.filter(expiresVersions)
  /** The noncurrent versions of the last key so far. They come newest first. */
  let seen = { key: '', count: 0, losesNull: false }
  const judge = ({ key, record }: { key: string; record: HistoryRecord }): Expired | undefined => {
    const { object, replacedMs } = record
    if (replacedMs === 0) {
      const expiry =
        record.older === 0 ? markerExpiry(rules, { key, modifiedMs: ageStartMs(scan, object) }, dayMs) : undefined
      return isDue(scan, expiry) ? { kind: 'marker', key, version: object.version } : undefined
    }
    if (seen.key !== key) seen = { key, ...pendingExpiry(scan, key) }
    if (seen.losesNull && versionIdOf(object) === nullVersionId) {
      return { kind: 'noncurrent', key, versionId: nullVersionId, version: object.version, kept: 0 }
    }
    const expiry = noncurrentExpiry(
      rules,
      { ...filteredOf(key, object), replacedMs: scan.startOf(replacedMs), newer: seen.count++ },
      dayMs,
    )
    if (!isDue(scan, expiry)) return undefined
    if (isLocked(object, scan.nowMs)) {
      scan.onLocked?.()
      return undefined
    }
    return { kind: 'noncurrent', key, versionId: versionIdOf(object), version: object.version, kept: expiry.kept }
  }
  const headBytes = keys.historyStart(bucketNumber).length
  return steps(
    scan,
    parts.history,
    rules,
    (prefix, from) => scan.queries.history(bucketNumber, prefix, from, stepRecords),
    ({ key, record }) => keys.history(bucketNumber, key, sequenceOf(record.object)).subarray(headBytes),
    judge,
  )
}

function uploads(scan: Scan): Steps {
  const { bucketNumber } = scan
  const rules = scan.rules.filter((rule) => rule.abortUploadDays !== undefined)
  const headBytes = uploadKeys.uploadsOf(bucketNumber).length
  return steps(
    scan,
    parts.uploads,
    rules,
    (prefix, from) => scan.queries.multipartUploads(bucketNumber, prefix, from, stepRecords),
    ({ key, id }) => uploadKeys.upload(bucketNumber, key, id).subarray(headBytes),
    ({ key, id, record: { createdMs } }) =>
      isDue(scan, uploadExpiry(rules, { key, createdMs: scan.startOf(createdMs) }, scan.dayMs))
        ? { kind: 'upload', key, id }
        : undefined,
  )
}

/** Yields the targets of each step, which may be none. */
export async function* findExpired(scan: Scan): Steps {
  const enabled = { ...scan, rules: scan.rules.filter((rule) => rule.enabled) }
  yield* currentVersions(enabled)
  yield* history(enabled)
  yield* uploads(enabled)
}
