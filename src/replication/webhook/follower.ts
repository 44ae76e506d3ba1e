/**
 * Delivers the events of one bucket to one webhook, a page of the feed at a time.
 *
 * Invariants: an event is sent only when the earlier events of its key are accepted. `position` never passes an event that
 * is not accepted, nor a gap that a receiver in the format `s3` was not told of.
 */

import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Change, ChangePage } from '../../model/replication/changes.ts'
import {
  type BucketPosition,
  type Gap,
  type Subscription,
  type WebhookFormat,
  webhookOf,
} from '../../model/replication/webhooks.ts'
import type { Store } from '../../sdk/api/types.ts'
import { type Audience, eventBody, gapBody } from './bodies.ts'
import { minioBody } from './minio-bodies.ts'
import type { Sender } from './sender.ts'

const pageChanges = 256
const waitMs = 25_000
/** Keys whose events are sent at the same time. */
const lanes = 8
const lookupsAtOnce = 32

export interface FollowerParts {
  readonly store: Pick<Store, 'changes' | 'buckets' | 'head'>
  readonly sender: Pick<Sender, 'deliver'>
  readonly webhook: string
  readonly format: WebhookFormat
  readonly signal: AbortSignal
  /** Called before the receiver is told. */
  readonly onGap: (gap: Gap) => void
}

interface Event {
  readonly change: Change
  /** Undefined once it is accepted, or if no rule selects the change. */
  body: string | undefined
}

function byKey(events: readonly Event[]): Map<string, Event[]> {
  const groups = new Map<string, Event[]>(events.map(({ change }) => [change.key, []]))
  for (const event of events) groups.get(event.change.key)?.push(event)
  return groups
}

function gapReasonOf({ details }: StoreError): Gap['reason'] | undefined {
  if (details.reason === 'cursor-trimmed') return 'trimmed'
  if (details.reason === 'cursor-foreign') return 'recovered'
  // A subscribed bucket cannot switch its feed off, so a bucket without one is a new bucket of the same name.
  return details.reason === 'no-bucket' || details.reason === 'no-feed' ? 'bucket-deleted' : undefined
}

export class BucketFollower {
  readonly #parts: FollowerParts
  readonly #subscription: Subscription
  #audience: Audience | undefined
  position: BucketPosition

  constructor(parts: FollowerParts, subscription: Subscription, position: BucketPosition) {
    this.#parts = parts
    this.#subscription = subscription
    this.position = position
  }

  get hasEnded(): boolean {
    return this.position.ended === this.#subscription.index
  }

  /** Resolves when the subscribed bucket no longer exists and the receiver knows it. */
  async run(): Promise<void> {
    const { store, signal } = this.#parts
    for (let after = this.position.cursor, wait = 0; !this.hasEnded; wait = waitMs) {
      try {
        const page = await store.changes(this.position.bucket, { after, limit: pageChanges, waitMs: wait, signal })
        await this.#deliver(page)
        after = page.cursor
      } catch (error) {
        const reason = gapReasonOf(asStoreError(error, 'read the changes'))
        if (reason === undefined) throw error
        if (!(await this.#reportGap(reason))) this.position = { ...this.position, ended: this.#subscription.index }
        // `position` keeps the old cursor until an event is accepted, so a restart before that repeats the notice.
        after = 'start'
      }
    }
  }

  /** Undefined if the bucket does not exist. */
  async #readAudience(): Promise<(Audience & { readonly createdMs: number }) | undefined> {
    const { store, webhook, signal } = this.#parts
    try {
      const { config, owner, createdMs, name, hidden } = await store.buckets.get(this.position.bucket, { signal })
      if (hidden?.includes('notifications') === true) {
        const advice = 'give its key s3:GetBucketNotification'
        throw new StoreError('PERMISSION_DENIED', `the replicator may not read the rules of bucket ${name}: ${advice}`)
      }
      const rules = (config.notifications ?? []).filter((rule) => webhookOf(rule) === webhook)
      return { rules, region: config.region, owner: owner?.name ?? '', createdMs }
    } catch (error) {
      if (asStoreError(error, 'read the bucket').code === 'NOT_FOUND') return undefined
      throw error
    }
  }

  /** Resolves to true if a bucket of this name still subscribes. */
  async #reportGap(cause: Gap['reason']): Promise<boolean> {
    const { sender, format, signal, onGap } = this.#parts
    const { bucket, completeToMs } = this.position
    const audience = await this.#readAudience()
    const isSubscribed = audience !== undefined && audience.rules.length > 0
    const isSameBucket = audience !== undefined && audience.createdMs <= completeToMs
    // The owner has just unsubscribed and switched the feed off.
    if (isSameBucket && !isSubscribed) return false
    const gap: Gap = { bucket, reason: isSameBucket ? cause : 'bucket-deleted', fromMs: completeToMs }
    onGap(gap)
    // A receiver written for MinIO would fail on a message without a record, which would hold back all later events.
    if (format === 's3') await sender.deliver(gapBody(gap), signal)
    return isSubscribed
  }

  async #eventOf(change: Change, audience: Audience): Promise<Event> {
    const { store, format, signal } = this.#parts
    if (change.version <= this.#subscription.index) return { change, body: undefined }
    return {
      change,
      body: format === 's3' ? eventBody(change, audience) : await minioBody(store, change, audience, signal),
    }
  }

  async #deliver(page: ChangePage): Promise<void> {
    const { sender, signal } = this.#parts
    // The rules are read after the page, so that a rule applies to every change that was committed after it.
    if (page.changes.length > 0) this.#audience = (await this.#readAudience()) ?? this.#audience
    const audience = this.#audience
    // The bucket was deleted before its rules were ever read. The next read reports the gap, from the old position.
    if (page.changes.length > 0 && audience === undefined) return
    const events: Event[] = []
    for (let at = 0; audience !== undefined && at < page.changes.length; at += lookupsAtOnce) {
      const changes = page.changes.slice(at, at + lookupsAtOnce)
      events.push(...(await Promise.all(changes.map((change) => this.#eventOf(change, audience)))))
    }
    let passed = 0
    const advance = (): void => {
      while (passed < events.length && events[passed]?.body === undefined) passed++
      const [last, next] = [events[passed - 1]?.change, events[passed]?.change]
      if (next === undefined) this.#moveTo(page.cursor, page.completeToMs)
      else if (last !== undefined) this.#moveTo(last.cursor, next.timeMs)
    }
    advance()
    const keys = byKey(events).values()
    const lane = async (): Promise<void> => {
      for (const ofKey of keys) {
        for (const event of ofKey) {
          if (event.body !== undefined) await sender.deliver(event.body, signal)
          event.body = undefined
          advance()
        }
      }
    }
    await Promise.all(Array.from({ length: lanes }, lane))
  }

  #moveTo(cursor: string, completeToMs: number): void {
    this.position = { ...this.position, cursor, completeToMs }
  }
}
