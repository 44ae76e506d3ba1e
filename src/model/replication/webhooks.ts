/** Webhooks, and the rules with which a bucket subscribes to them. They need cluster version 3. */

import type { Change } from './changes.ts'

export const webhookLimits = {
  /** Of one webhook. Its job stores a cursor for each. */
  bucketsMax: 100,
  /** Of one bucket. */
  rulesMax: 100,
} as const

/** The body and headers of Amazon S3, or those of MinIO. */
export const webhookFormats = ['s3', 'minio'] as const
export type WebhookFormat = (typeof webhookFormats)[number]

/** Of the format `minio`, and of a rule's `webhook` and `minioEvents`. */
export const minioWebhooksVersion = 7

/** The further event types of MinIO. Of these, only those under `s3:ObjectCreated:` can occur. */
export const minioEventPattern: RegExp =
  /^s3:((Bucket(Created|Removed)|Object(Accessed|Restore|Transition)|Replication|Scanner|LifecycleDelMarkerExpiration):[\w*]{1,64}|ObjectCreated:(DeleteTagging|Put(Tagging|Retention|LegalHold))|ObjectRemoved:(NoOP|DeleteAllVersions))$/

export const eventTypes = [
  's3:ObjectCreated:*',
  's3:ObjectCreated:Put',
  's3:ObjectCreated:Post',
  's3:ObjectCreated:Copy',
  's3:ObjectCreated:CompleteMultipartUpload',
  's3:ObjectRemoved:*',
  's3:ObjectRemoved:Delete',
  's3:ObjectRemoved:DeleteMarkerCreated',
  's3:LifecycleExpiration:*',
  's3:LifecycleExpiration:Delete',
  's3:LifecycleExpiration:DeleteMarkerCreated',
] as const
export type EventType = (typeof eventTypes)[number]

/** The S3 elements that can hold a rule. They all mean the same, and a rule is returned in the one that it came in. */
export const ruleElements = ['Topic', 'Queue', 'CloudFunction'] as const
export type RuleElement = (typeof ruleElements)[number]

export interface NotificationRule {
  readonly id: string
  /** Any ARN whose last part is the name of a webhook, such as `arn:holdfast:sqs:::orders`. */
  readonly arn: string
  /** Names the webhook instead of the ARN's last part. A gateway sets it for `arn:minio:sqs::ID:webhook`. */
  readonly webhook?: string
  readonly events: readonly EventType[]
  /** Types of `minioEventPattern`, for a webhook in the format `minio`. */
  readonly minioEvents?: readonly string[]
  /** Both filters are plain text. */
  readonly prefix?: string
  readonly suffix?: string
  /** The filters as an S3 client encoded them. They only let S3 return a rule as it was given, from cluster version 4. */
  readonly encodedPrefix?: string
  readonly encodedSuffix?: string
  /** Default `Queue`. */
  readonly element?: RuleElement
}

export const arnPattern: RegExp = /^(?=.{1,256}$)arn:(?:[\w.-]*:){4,5}[\w.-]+$/

export const webhookNamePattern: RegExp = /^[\w.-]{1,64}$/

export function arnOf(webhook: string): string {
  return `arn:holdfast:sqs:::${webhook}`
}

export function webhookOf({ arn, webhook }: NotificationRule): string {
  return webhook ?? arn.slice(arn.lastIndexOf(':') + 1)
}

/** The `eventName` of a change. Undefined for an update, which only the format `minio` reports. */
export function eventNameOf({ kind, cause }: Pick<Change, 'kind' | 'cause'>): string | undefined {
  if (kind === 'update') return undefined
  if (kind === 'put') {
    return `ObjectCreated:${cause === 'copy' ? 'Copy' : cause === 'multipart' ? 'CompleteMultipartUpload' : 'Put'}`
  }
  const group = cause === 'lifecycle' ? 'LifecycleExpiration' : 'ObjectRemoved'
  return `${group}:${kind === 'delete' ? 'Delete' : 'DeleteMarkerCreated'}`
}

export function selects(rule: NotificationRule, eventName: string, key: string): boolean {
  const type = `s3:${eventName}`
  // The feed shows an upload by form as a put.
  const covers = (wanted: string): boolean =>
    wanted.endsWith('*') ? type.startsWith(wanted.slice(0, -1)) : wanted.replace(':Post', ':Put') === type
  const { prefix = '', suffix = '', events, minioEvents = [] } = rule
  return key.startsWith(prefix) && key.endsWith(suffix) && (events.some(covers) || minioEvents.some(covers))
}

/** A bucket that has a rule for a webhook. */
export interface Subscription {
  readonly bucket: string
  /** The end of the bucket's feed when it subscribed. */
  readonly cursor: string
  /** The Raft index and the cluster's time of the subscription. */
  readonly index: number
  readonly timeMs: number
}

/** The `spec` of a webhook's job. Unlike other specs, the cluster writes it, in the entry that changes a bucket's rules. */
export function formatSubscriptions(subscriptions: readonly Subscription[], format: WebhookFormat = 's3'): string {
  return JSON.stringify({ subscriptions, ...(format !== 's3' && { format }) })
}

export function formatOf(spec: string): WebhookFormat {
  return memberOf(spec, 'format') === 'minio' ? 'minio' : 's3'
}

/** An administrator can store any text as a spec or state, and neither `apply` nor the leader may fail on it. */
function memberOf(json: string, name: string): unknown {
  try {
    return (JSON.parse(json) as Record<string, unknown>)[name]
  } catch {
    return undefined
  }
}

function recordsOf<T>(value: unknown, texts: readonly (keyof T)[], counts: readonly (keyof T)[]): T[] {
  const fits = (record: T | null): boolean =>
    texts.every((name) => typeof record?.[name] === 'string') &&
    counts.every((name) => Number.isSafeInteger(record?.[name]))
  return Array.isArray(value) ? (value as T[]).filter(fits) : []
}

export function parseSubscriptions(spec: string): Subscription[] {
  return recordsOf<Subscription>(memberOf(spec, 'subscriptions'), ['bucket', 'cursor'], ['index', 'timeMs'])
}

export interface BucketPosition {
  readonly bucket: string
  /** The `cursor` of the subscription that this position belongs to. */
  readonly since: string
  /** Every event up to here is delivered. */
  readonly cursor: string
  readonly completeToMs: number
  /** The `index` of the subscription, once its bucket is deleted and the receiver knows it. */
  readonly ended?: number | undefined
}

/** Changes of a bucket that left its feed before they were read. */
export interface Gap {
  readonly bucket: string
  readonly reason: 'trimmed' | 'recovered' | 'bucket-deleted'
  /** Events from this time on may be missing. */
  readonly fromMs: number
}

/** The `state` of a webhook's job, as JSON. */
export interface WebhookState {
  readonly positions: readonly BucketPosition[]
  readonly lastGap?: Gap | undefined
}

export function parseWebhookState(state: string): WebhookState {
  const positions = recordsOf<BucketPosition>(
    memberOf(state, 'positions'),
    ['bucket', 'since', 'cursor'],
    ['completeToMs'],
  )
  const [lastGap] = recordsOf<Gap>([memberOf(state, 'lastGap')], ['bucket', 'reason'], ['fromMs'])
  return { positions, lastGap }
}

/** Where the delivery for a subscription continues. */
export function positionOf({ bucket, cursor, timeMs }: Subscription, { positions }: WebhookState): BucketPosition {
  const saved = positions.find((position) => position.bucket === bucket && position.since === cursor)
  return saved ?? { bucket, since: cursor, cursor, completeToMs: timeMs }
}

/** The subscriptions of a job, without those that have ended. */
export function openSubscriptions(spec: string, state: string): Subscription[] {
  const parsed = parseWebhookState(state)
  return parseSubscriptions(spec).filter((one) => positionOf(one, parsed).ended !== one.index)
}
