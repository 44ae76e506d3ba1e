/** What a change of a bucket's settings needs beyond the action of each setting, because of what the cluster then does. */

import type { ClusterAction, S3Action } from '../../../model/access/actions.ts'
import type { Tags } from '../../../model/objects/attributes.ts'
import type { BucketChange, LifecycleRule } from '../../../model/objects/bucket-config.ts'
import {
  arnOf,
  formatOf,
  type NotificationRule,
  parseSubscriptions,
  webhookOf,
} from '../../../model/replication/webhooks.ts'
import { bucketResource, type Context, type Effect, objectResource } from '../request.ts'

export interface ImpliedRequest {
  readonly action: S3Action | ClusterAction
  readonly resource: string
  readonly context?: Context
  readonly effect?: Effect
}

/** What is in force before the change. Keeping it needs no further right. */
export interface SettingsInForce {
  /** Empty for a replica, whose rules may be dormant until they are set again. */
  readonly lifecycle: readonly LifecycleRule[]
  /** The rules for the webhooks to which the bucket is subscribed. */
  readonly notifications: readonly NotificationRule[]
  /** The spec of a webhook's job. */
  readonly specOf?: (webhook: string) => string | undefined
}

/** A rule can outlive its webhook, and a subscription its bucket. Neither alone counts for a successor of the same name. */
export function subscribedRules(
  bucket: string,
  rules: readonly NotificationRule[],
  specOf: (webhook: string) => string | undefined,
): NotificationRule[] {
  const names = [...new Set(rules.map(webhookOf))]
  const subscribed = names.filter((name) => parseSubscriptions(specOf(name) ?? '').some((one) => one.bucket === bucket))
  return rules.filter((rule) => subscribed.includes(webhookOf(rule)))
}

/** A background job will do this to the objects under a prefix. */
export const byJob: Effect = { needsNoAllow: true, isPrefix: true, isDelegated: true }

/** MinIO's targets are open to all who may put a bucket's rules. So is a webhook in its format, for a policy in its dialect. */
function subscription(bucket: string, webhook: string, spec = ''): ImpliedRequest {
  const request = { action: 'holdfast:SubscribeWebhook', resource: arnOf(webhook) } as const
  const partOf = { action: 's3:PutBucketNotification', resource: bucketResource(bucket) }
  return formatOf(spec) === 'minio' ? { ...request, effect: { partOf } } : request
}

export function impliedBySettings(bucket: string, change: BucketChange, before: SettingsInForce): ImpliedRequest[] {
  const resource = bucketResource(bucket)
  const kept = new Set(before.lifecycle.map(expiryText))
  const rules = (change.lifecycle ?? []).filter((rule) => rule.enabled && !kept.has(expiryText(rule)))
  const implied = rules.flatMap((rule) => deletesOf(bucket, rule))
  for (const rule of change.notifications ?? []) {
    const { prefix = '', suffix = '' } = rule
    const webhook = webhookOf(rule)
    const earlier = before.notifications.filter((one) => webhookOf(one) === webhook)
    if (earlier.length === 0) implied.push(subscription(bucket, webhook, before.specOf?.(webhook)))
    if (earlier.some((one) => prefix.startsWith(one.prefix ?? '') && suffix.endsWith(one.suffix ?? ''))) continue
    // Events hold the names of objects.
    const effect = { ...byJob, isPrefix: false, listsKeys: true, partOf: { action: 's3:PutBucketNotification' } }
    implied.push({ action: 's3:ListBucketVersions', resource, context: { 's3:prefix': prefix }, effect })
  }
  if (change.ownership === null) {
    implied.push({ action: 's3:DeleteBucketOwnershipControls', resource, effect: { needsNoAllow: true } })
  }
  return implied
}

/** The deletes by the lifecycle rules that an existing object comes under when it gets `tags`. */
export function impliedByTags(
  object: { readonly bucket: string; readonly key: string; readonly tags?: Tags | undefined },
  tags: Tags,
  rules: readonly LifecycleRule[],
): ImpliedRequest[] {
  const { bucket, key, tags: before = {} } = object
  const selects = ({ filter }: LifecycleRule, given: Tags): boolean =>
    key.startsWith(filter.prefix ?? '') &&
    Object.entries(filter.tags ?? {}).every(([name, value]) => given[name] === value)
  return rules
    .filter((rule) => rule.enabled && selects(rule, tags) && !selects(rule, before))
    .flatMap((rule) => deletesOf(bucket, rule))
    .map(({ action, effect }) => ({
      action,
      resource: objectResource(bucket, key),
      effect: { ...effect, isPrefix: false },
    }))
}

function expiryText(rule: LifecycleRule): string {
  const { id: _id, legacyPrefix: _syntax, filter, ...actions } = rule
  const members = Object.entries({ ...filter, ...actions }).filter(([, value]) => value !== undefined)
  return JSON.stringify(members.sort(([a], [b]) => (a < b ? -1 : 1)))
}

function deletesOf(bucket: string, rule: LifecycleRule): ImpliedRequest[] {
  const actions: S3Action[] = []
  if ((rule.expireDays ?? rule.expireAtMs) !== undefined) actions.push('s3:DeleteObject')
  if (rule.noncurrentDays !== undefined || rule.expireDeleteMarkers === true) actions.push('s3:DeleteObjectVersion')
  if (rule.abortUploadDays !== undefined) actions.push('s3:AbortMultipartUpload')
  const resource = objectResource(bucket, rule.filter.prefix ?? '')
  const effect = { ...byJob, removesOldVersion: true, partOf: { action: 's3:PutLifecycleConfiguration' } }
  return actions.map((action) => ({ action, resource, effect }))
}
