/** The settings of a bucket in words, for the CLI and the console's page. */

import { idleUploadDays } from '../model/objects/bucket-config.ts'
import { defaultKmsName } from '../model/objects/kms.ts'
import { minioOriginsVariable } from '../model/objects/origins.ts'
import type {
  BucketDetails,
  LifecycleRule,
  NotificationRule,
  ObjectLockConfig,
  SettingName,
} from '../sdk/api/bucket-types.ts'
import type { FeedConfig } from '../sdk/api/replication/change-types.ts'
import { plural, showBytes, showSeconds, showTime } from './format.ts'

export const minioCompatibleEffects =
  'the key /a names a, an ACL such as public-read is accepted with an upload and grants nothing, anonymous reads take response-content-disposition, a forced delete removes all versions, and browsers may call it from every origin unless it has CORS rules'

export function describeLock({ defaultRetention: retention }: ObjectLockConfig): string {
  if (retention === undefined) return 'on, without a default retention'
  const period = retention.days === undefined ? plural(retention.years ?? 0, 'year') : plural(retention.days, 'day')
  return `on, ${retention.mode} for ${period} by default`
}

export function describeRule(rule: LifecycleRule): string {
  const { prefix, tags = {}, sizeAbove, sizeBelow } = rule.filter
  const after = (days: number): string => `after ${plural(days, 'day')}`
  const conditions = [
    prefix && `prefix ${prefix}`,
    ...Object.entries(tags).map(([name, value]) => `tag ${name}=${value}`),
    sizeAbove !== undefined && `above ${showBytes(sizeAbove)}`,
    sizeBelow !== undefined && `below ${showBytes(sizeBelow)}`,
  ]
  const actions = [
    rule.expireDays !== undefined && `expire ${after(rule.expireDays)}`,
    rule.expireAtMs !== undefined && `expire at ${showTime(rule.expireAtMs)} UTC`,
    rule.noncurrentDays !== undefined && `remove older versions ${after(rule.noncurrentDays)}`,
    rule.noncurrentKept !== undefined && `keep the newest ${rule.noncurrentKept} of them`,
    rule.expireDeleteMarkers && 'remove delete markers without versions',
    rule.abortUploadDays !== undefined && `abort uploads ${after(rule.abortUploadDays)}`,
  ]
  const scope = conditions.filter(Boolean).join(', ') || 'all objects'
  return `${rule.id}${rule.enabled ? '' : ' (disabled)'}: ${scope}: ${actions.filter(Boolean).join(', ') || 'nothing'}`
}

function describeFeed({ maxAgeMs, maxChanges }: FeedConfig): string {
  const days = maxAgeMs / 86_400_000
  const age = Number.isInteger(days) ? plural(days, 'day') : showSeconds(maxAgeMs / 1000)
  return `on, keeps at most ${plural(maxChanges, 'change')} for ${age}`
}

function describeNotification({ id, arn, events, minioEvents = [], prefix, suffix }: NotificationRule): string {
  const scope = [prefix && `prefix ${prefix}`, suffix && `suffix ${suffix}`].filter(Boolean).join(', ') || 'all objects'
  return `${id}: ${scope}: ${[...events, ...minioEvents].join(', ')} to ${arn}`
}

/** Pairs of a name and a text. The texts hold users' input. */
export function describeSettings(details: BucketDetails): [string, string][] {
  const { owner, config, hidden = [], allowsAllOrigins, abortsIdleUploads } = details
  const fact = (label: string, name: SettingName, text: string): [string, string] => [
    label,
    hidden.includes(name) ? 'you may not read it' : text,
  ]
  return [
    ['owner', owner?.name ?? 'none'],
    fact(
      'versioning',
      'versioning',
      config.versioning === undefined ? 'off' : { Enabled: 'on', Suspended: 'suspended' }[config.versioning],
    ),
    fact(
      'encryption',
      'encryption',
      config.encryption === undefined
        ? 'off'
        : config.kms
          ? `on, as aws:kms with the key ${config.kms.keyId ?? defaultKmsName}`
          : 'on',
    ),
    fact('object lock', 'objectLock', config.objectLock === undefined ? 'off' : describeLock(config.objectLock)),
    ...(config.lifecycle?.map(describeRule) ?? ['none']).map((text) => fact('lifecycle', 'lifecycle', text)),
    ...(abortsIdleUploads
      ? [fact('idle uploads', 'lifecycle', `aborted after ${idleUploadDays} days, unless a rule covers them`)]
      : []),
    ...(allowsAllOrigins && !config.cors
      ? [fact('CORS', 'cors', `every origin, as on MinIO, or those of a server's ${minioOriginsVariable}`)]
      : []),
    ...(config.cors ?? []).map(({ methods, origins }) =>
      fact('CORS', 'cors', `${methods.join(', ')} from ${origins.join(', ')}`),
    ),
    fact('policy', 'policy', config.policy === undefined ? 'none' : 'set'),
    fact('change feed', 'feed', config.feed === undefined ? 'off' : describeFeed(config.feed)),
    ...(config.minioCompatible ? [fact('MinIO compatible', 'minioCompatible', 'on')] : []),
    ...(config.notifications ?? []).map((rule) => fact('notification', 'notifications', describeNotification(rule))),
  ]
}
