/** Plans buckets, their settings and quotas. No plan deletes a bucket or an object. */

import type { Field } from '../../../model/document-field.ts'
import { erasureLimits } from '../../../model/erasure/scheme.ts'
import { quote } from '../../../model/names.ts'
import {
  type BucketChange,
  type BucketConfig,
  type LifecycleRule,
  settingNames,
} from '../../../model/objects/bucket-config.ts'
import type { Observed } from '../observe.ts'
import type { Quota, WantedBucket } from '../read/buckets.ts'
import { type Differs, type Plan, policyValue } from './plan.ts'

/** An empty `bucket` is the cluster. */
export function planQuota(
  plan: Plan,
  differs: Differs,
  { name: bucket, field, quota }: { name: string; field: Field; quota: Quota | null | undefined },
  observed: Observed,
): void {
  if (!differs('quota', observed.quotas.get(bucket), quota)) return
  plan.call(field.near('quota'), 'setQuota', { bucket, bytesMax: quota?.bytes ?? 0, objectsMax: quota?.objects ?? 0 })
}

/** The settings of the file, with the parts that only the cluster knows. */
function completed({ settings, field }: WantedBucket, before: BucketConfig, { grantees }: Observed): BucketChange {
  const { acl, feed } = settings
  // The default limits could be lower than those in force, and would then discard changes.
  const kept = (option: string): BucketConfig['feed'] =>
    field.near('feed').at(option) === undefined ? before.feed : undefined
  return {
    ...settings,
    ...(acl && {
      acl: acl.map(({ grantee, permission }) => ({
        grantee: typeof grantee === 'string' ? grantee : (grantees.get(grantee.name) ?? grantee),
        permission,
      })),
    }),
    ...(feed && {
      feed: { maxAgeMs: (kept('maxAge') ?? feed).maxAgeMs, maxChanges: (kept('maxChanges') ?? feed).maxChanges },
    }),
  }
}

/** As it is compared and shown. A grant to a removed user does not pass to a new one of the same name. */
function comparable(
  config: BucketChange,
  isRemoved: (name: string, number: number) => boolean,
): Record<string, unknown> {
  const acl =
    config.acl &&
    config.acl.map(({ grantee, permission }) =>
      typeof grantee === 'string'
        ? { group: grantee, permission }
        : { user: grantee.name, permission, ...(isRemoved(grantee.name, grantee.number) && { removed: true }) },
    )
  return { ...config, acl, policy: policyValue(config.policy) }
}

function deletionsOf(rule: LifecycleRule, isVersioned: boolean): string[] {
  const { prefix, tags = {}, sizeAbove, sizeBelow } = rule.filter
  const isNarrowed = Object.keys(tags).length > 0 || (sizeAbove ?? sizeBelow) !== undefined
  const objects = `${isNarrowed ? 'matching' : 'all'} objects${prefix ? ` under ${quote(prefix)}` : ''}`
  const after = (days: number): string => `after ${days} ${days === 1 ? 'day' : 'days'}`
  const deletes = isVersioned ? 'deletes' : 'permanently deletes'
  const effects = [
    rule.expireDays !== undefined && `${deletes} ${objects} ${after(rule.expireDays)}`,
    rule.expireAtMs !== undefined && `${deletes} ${objects} from its date on`,
    rule.noncurrentDays !== undefined &&
      `permanently deletes older versions of ${objects} ${after(rule.noncurrentDays)}`,
  ]
  return effects.filter((effect) => effect !== false).map((effect) => `rule ${quote(rule.id)} ${effect}`)
}

function isWeakerLock(before: BucketConfig['objectLock'], after: BucketConfig['objectLock']): boolean {
  const [old, next] = [before?.defaultRetention, after?.defaultRetention]
  const daysOf = (retention: typeof old): number => retention?.days ?? 365 * (retention?.years ?? 0)
  return daysOf(next) < daysOf(old) || (old?.mode === 'COMPLIANCE' && next?.mode !== old.mode)
}

function warnOfLosses(plan: Plan, field: Field, before: BucketConfig, change: BucketChange): void {
  const { versioning, lifecycle } = { ...before, ...change }
  const isSuspended = change.versioning === 'Suspended'
  // Also of unchanged rules, because setting the list starts the dormant rules of a replica.
  for (const rule of (change.lifecycle || isSuspended ? lifecycle : undefined) ?? []) {
    if (rule.enabled) plan.warn(field.near('lifecycle'), deletionsOf(rule, versioning === 'Enabled'))
  }
  if (isSuspended && before.versioning === 'Enabled') {
    plan.warn(field.near('versioning'), [
      'objects that are written from now on are lost when they are replaced or deleted',
    ])
  }
  if (change.objectLock && isWeakerLock(before.objectLock, change.objectLock))
    plan.warn(field.near('objectLock'), ['new objects get a weaker default retention, or none'])
  if (change.objectLock && !before.objectLock)
    plan.warn(field.near('objectLock'), ['object lock can never be turned off again'])
  if (change.feed === null) plan.warn(field.near('feed'), ['turning the feed off discards its recorded changes'])
}

export function planBucket(plan: Plan, wanted: WantedBucket, observed: Observed, commitId: string): void {
  const { name, field } = wanted
  const found = observed.buckets.get(name)
  const before = found?.config ?? {}
  const settings = completed(wanted, before, observed)
  const hidden = found?.hidden?.find((setting) => settings[setting] !== undefined)
  if (hidden !== undefined) field.near(hidden).fail('you may not read this setting', 'PERMISSION_DENIED')
  const differs = plan.change(found === undefined ? 'create' : 'update', 'bucket', name)
  const old = comparable(
    before,
    (user, number) => observed.grantees.has(user) && observed.grantees.get(user)?.number !== number,
  )
  const next = comparable(settings, () => false)
  const changed = settingNames.filter((setting) => differs(setting, old[setting], next[setting]))
  const change: BucketChange = Object.fromEntries(changed.map((setting) => [setting, settings[setting]]))
  const place = changed.length === 1 ? field.near(changed[0] ?? '') : field
  if (found === undefined) {
    // A setting that the file turns off keeps the cluster's default away.
    const { ownership, encryption, minioCompatible } = settings
    plan.call(field, 'createConfiguredBucket', {
      name,
      commitId,
      config: JSON.stringify({ ...change, ownership, encryption, minioCompatible }),
    })
  } else if (changed.length > 0) plan.call(place, 'configureBucket', { name, change: JSON.stringify(change) })
  if (change.policy) plan.warn(field.near('policy'), wanted.policyWarnings)
  warnOfLosses(plan, field, before, change)
  planQuota(plan, differs, wanted, observed)
  planErasure(plan, differs, wanted, observed)
}

function planErasure(plan: Plan, differs: Differs, { name, field, erasure }: WantedBucket, observed: Observed): void {
  const stored = observed.erasure.get(name)
  const defaultMs = observed.hasCodedWrites === true ? 0 : erasureLimits.afterDefaultMs
  const policy = erasure && { scheme: erasure.scheme, afterMs: erasure.afterMs ?? stored?.afterMs ?? defaultMs }
  // `off` keeps the cluster's default away from a new bucket, also if this run sets that default.
  const undoesDefault =
    policy === null &&
    observed.buckets.get(name) === undefined &&
    (Boolean(observed.defaults?.erasure) || plan.calls.some(({ request }) => request.setDefaults?.erasure))
  if (!differs('erasure', stored, policy) && !undoesDefault) return
  if (policy) plan.call(field.near('erasure'), 'setErasure', { bucket: name, ...policy })
  else plan.call(field.near('erasure'), 'clearErasure', { name })
}
