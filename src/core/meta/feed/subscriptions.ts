/**
 * Keeps the subscriptions in the jobs of webhooks in step with the notification rules of buckets.
 *
 * Invariants: a bucket with rules has a feed. A subscription starts at the end of the feed, in the entry that stores its
 * first rule, so no later change is missed. The subscription of a deleted bucket stays until its receiver was told.
 */

import { quote } from '../../../model/names.ts'
import {
  formatOf,
  formatSubscriptions,
  type NotificationRule,
  openSubscriptions,
  type Subscription,
  webhookLimits,
  webhookOf,
} from '../../../model/replication/webhooks.ts'
import { getBucketSettings } from '../access/bucket-settings.ts'
import { changeSpec } from '../jobs/execute.ts'
import { findJobNumber, mustJob, readJob, readJobState, readJobTable } from '../jobs/read.ts'
import { refuse } from '../refuse.ts'
import { bucketKeys, documentRecord, type SettingsChange } from '../schema/bucket-settings.ts'
import type { Transaction } from '../view.ts'
import { ensureFeed } from './enable.ts'
import { feedEnd } from './read.ts'

/** The leader has checked the rules. */
function webhooksOf(tx: Transaction, bucket: string): Set<string> {
  const json = tx.get(bucketKeys.document('notifications', bucket), documentRecord)?.json ?? '[]'
  return new Set((JSON.parse(json) as NotificationRule[]).map(webhookOf))
}

/** Undefined if there is no such webhook. */
function subscriptionsOf(tx: Transaction, name: string): Subscription[] | undefined {
  const number = findJobNumber(readJobTable(tx), { kind: 'webhook', name })
  const job = number === undefined ? undefined : readJob(tx, number)
  return job && openSubscriptions(job.settings.spec, readJobState(tx, job.number))
}

function setSubscriptions(tx: Transaction, name: string, subscriptions: readonly Subscription[]): void {
  const job = { kind: 'webhook', name } as const
  changeSpec(tx, job, formatSubscriptions(subscriptions, formatOf(mustJob(tx, job).settings.spec)))
}

function subscribe(tx: Transaction, bucket: string, name: string, hadRule: boolean): void {
  const all = subscriptionsOf(tx, name)
  if (all === undefined) {
    refuse(
      'INVALID_ARGUMENT',
      `there is no webhook ${quote(name)}: an administrator adds one with "holdfast webhook add"`,
    )
  }
  const existing = all.find((one) => one.bucket === bucket)
  if (existing !== undefined && hadRule) return
  const others = all.filter((one) => one !== existing)
  if (others.length >= webhookLimits.bucketsMax) {
    refuse(
      'INVALID_ARGUMENT',
      `webhook ${quote(name)} has ${others.length} buckets, which is the limit: use another one`,
    )
  }
  // `existing` is of a deleted bucket. Its cursor is kept, so that the replicator finds and reports the gap.
  const { cursor, timeMs } = existing ?? { cursor: feedEnd(tx, bucket), timeMs: tx.nowMs }
  setSubscriptions(tx, name, [...others, { bucket, cursor, index: tx.index, timeMs }])
}

function unsubscribe(tx: Transaction, bucket: string, name: string): void {
  const others = subscriptionsOf(tx, name)?.filter((one) => one.bucket !== bucket)
  if (others !== undefined) setSubscriptions(tx, name, others)
}

/** `store` applies `change` to the bucket's settings. */
export function withSubscriptions(tx: Transaction, bucket: string, change: SettingsChange, store: () => void): void {
  const { documents, removed } = change
  const changesRules = removed.includes('notifications') || documents.some(({ name }) => name === 'notifications')
  if (!changesRules && !removed.includes('feed')) return store()
  const before = webhooksOf(tx, bucket)
  store()
  const after = webhooksOf(tx, bucket)
  if (after.size > 0 && getBucketSettings(tx, bucket).feed === undefined) {
    if (removed.includes('feed')) {
      const advice = 'remove its notification rules first'
      refuse('CONDITION_FAILED', `bucket ${bucket} needs its change feed for a webhook: ${advice}`, 'bucket-state')
    }
    ensureFeed(tx, bucket)
  }
  for (const name of before) if (!after.has(name)) unsubscribe(tx, bucket, name)
  for (const name of after) subscribe(tx, bucket, name, before.has(name))
}
