/**
 * When the lifecycle rules of a bucket expire a version, a delete marker or an upload.
 *
 * As in S3, a period of days is rounded up to the next midnight UTC, and of several matching rules the earliest wins.
 */

import type { Tags } from '../../model/objects/attributes.ts'
import type { LifecycleFilter, LifecycleRule } from '../../model/objects/bucket-config.ts'

export const calendarDayMs = 86_400_000

export interface Expiry {
  readonly atMs: number
  readonly ruleId: string
  /** The number of noncurrent versions that the rule keeps. */
  readonly kept: number
}

/** What a filter looks at. A delete marker has the size 0 and no tags. */
export interface Filtered {
  readonly key: string
  readonly size: number
  readonly tags?: Tags | undefined
}

export interface Noncurrent extends Filtered {
  /** When the next newer version or delete marker was written. */
  readonly replacedMs: number
  /** The number of newer noncurrent versions of the key. */
  readonly newer: number
}

type Rules = readonly LifecycleRule[] | undefined

function matches({ prefix = '', tags = {}, sizeAbove, sizeBelow }: LifecycleFilter, subject: Filtered): boolean {
  if (!subject.key.startsWith(prefix)) return false
  if (sizeAbove !== undefined && subject.size <= sizeAbove) return false
  if (sizeBelow !== undefined && subject.size >= sizeBelow) return false
  return Object.entries(tags).every(([name, value]) => subject.tags?.[name] === value)
}

function after(startMs: number, days: number | undefined, dayMs: number): number | undefined {
  return days === undefined ? undefined : (Math.floor(startMs / dayMs) + days + 1) * dayMs
}

function earliest(
  rules: Rules,
  subject: Filtered,
  timeOf: (rule: LifecycleRule) => number | undefined,
): Expiry | undefined {
  let first: Expiry | undefined
  for (const rule of rules ?? []) {
    const atMs = rule.enabled && matches(rule.filter, subject) ? timeOf(rule) : undefined
    if (atMs === undefined || (first !== undefined && first.atMs <= atMs)) continue
    first = { atMs, ruleId: rule.id, kept: rule.noncurrentKept ?? 0 }
  }
  return first
}

/** The current version is then deleted. In a versioned bucket, that adds a delete marker. */
export function currentExpiry(
  rules: Rules,
  version: Filtered & { readonly modifiedMs: number },
  dayMs = calendarDayMs,
): Expiry | undefined {
  return earliest(rules, version, (rule) => rule.expireAtMs ?? after(version.modifiedMs, rule.expireDays, dayMs))
}

/** A noncurrent version or delete marker is then removed permanently. */
export function noncurrentExpiry(rules: Rules, version: Noncurrent, dayMs = calendarDayMs): Expiry | undefined {
  return earliest(rules, version, (rule) =>
    version.newer < (rule.noncurrentKept ?? 0) ? undefined : after(version.replacedMs, rule.noncurrentDays, dayMs),
  )
}

/** For a delete marker that is the only version of its key. A rule for current versions also removes it. */
export function markerExpiry(
  rules: Rules,
  { key, modifiedMs }: { readonly key: string; readonly modifiedMs: number },
  dayMs = calendarDayMs,
): Expiry | undefined {
  return earliest(rules, { key, size: 0 }, (rule) =>
    rule.expireDeleteMarkers === true ? modifiedMs : (rule.expireAtMs ?? after(modifiedMs, rule.expireDays, dayMs)),
  )
}

/** An open multipart upload is then aborted. */
export function uploadExpiry(
  rules: Rules,
  { key, createdMs }: { readonly key: string; readonly createdMs: number },
  dayMs = calendarDayMs,
): Expiry | undefined {
  return earliest(rules, { key, size: 0 }, (rule) => after(createdMs, rule.abortUploadDays, dayMs))
}

/** The fewest key prefixes that cover all these rules, so that a scan reads each key once. */
export function prefixesOf(rules: readonly LifecycleRule[]): string[] {
  const prefixes: string[] = []
  for (const prefix of rules.map((rule) => rule.filter.prefix ?? '').sort()) {
    const last = prefixes.at(-1)
    if (last === undefined || !prefix.startsWith(last)) prefixes.push(prefix)
  }
  return prefixes
}

/** False for a rule that is disabled, or only aborts uploads. */
export function expiresVersions({
  enabled,
  expireDays,
  expireAtMs,
  noncurrentDays,
  expireDeleteMarkers,
}: LifecycleRule): boolean {
  return enabled && ((expireDays ?? expireAtMs ?? noncurrentDays) !== undefined || expireDeleteMarkers === true)
}
