/**
 * ListenBucketNotification: an answer without end, with one line for each change of a bucket.
 *
 * Invariants: an open answer skips no change, also across an election. The caller's key and rights are checked again
 * before each page of changes is sent.
 */

import { withTimeout } from '../../../base/async/timeout.ts'
import { S3Error } from '../../../core/s3/errors.ts'
import { isStoreError } from '../../../model/errors.ts'
import { feedDefault, feedLimits } from '../../../model/replication/changes.ts'
import type { NotificationRule } from '../../../model/replication/webhooks.ts'
import type { Clock } from '../../../ports/clock.ts'
import { sleep } from '../../../sdk/call/scope.ts'
import { currentBucket } from '../buckets/settings.ts'
import type { Intent, S3Call, S3Response } from '../call.ts'
import { asS3Error } from '../store-errors.ts'
import { eventLines, filterOf } from './events.ts'

/** Of one process. They leave most of its connections to other requests. */
const listenersMax = 512
const pageChanges = 100
/** An idle answer sends something this often, so that no proxy closes it. */
const tickMs = 1000
const noEvent = '{"Records":null}\n'

/** As for the change feed. Events ignore a delimiter and a page size, so those must not satisfy a policy. */
const listening: Intent = {
  action: 's3:ListBucketVersions',
  effect: { listsKeys: true, partOf: { action: 's3:ListenBucketNotification' } },
  context: { 's3:delimiter': '', 's3:max-keys': String(feedLimits.pageMax) },
}

interface Step {
  readonly lines: string
  /** Undefined ends the answer. The client then asks again, and gets the reason as an error. */
  readonly cursor: string | undefined
}

async function ensureFeed(call: S3Call): Promise<void> {
  const { bucketName, store, signal } = call
  if ((await currentBucket(call)).config.feed !== undefined) return
  if (!(await call.allows({ action: 's3:PutBucketNotification' }))) {
    const advice = `An administrator switches it on with "holdfast bucket feed ${bucketName} on".`
    throw new S3Error('AccessDenied', `Listening for events needs the change feed of the bucket. ${advice}`)
  }
  await store.buckets.configure(bucketName, { feed: feedDefault }, { signal })
}

export class Listeners {
  readonly #clock: Clock
  readonly #closing: AbortSignal
  #count = 0

  /** `closing` ends all answers, so that they do not delay the gateway's stop. */
  constructor(clock: Clock, closing: AbortSignal) {
    this.#clock = clock
    this.#closing = closing
  }

  async listen(call: S3Call): Promise<S3Response> {
    await call.authorize(listening)
    const filter = filterOf(call)
    await ensureFeed(call)
    const { cursor } = await call.store.changes(call.bucketName, { prefix: filter.prefix, signal: call.signal })
    if (this.#count >= listenersMax) throw new S3Error('SlowDown', `The gateway already has ${listenersMax} listeners.`)
    const headers = { 'content-type': 'text/event-stream', 'cache-control': 'no-cache', 'x-accel-buffering': 'no' }
    return { headers, body: { pieces: this.#pieces(call, filter, cursor) } }
  }

  async *#pieces(call: S3Call, filter: NotificationRule, start: string): AsyncGenerator<Uint8Array, void, void> {
    // Only clients that send `ping` expect lines without an event.
    const filler = call.query.has('ping') ? noEvent : ' '
    const ended = new AbortController()
    let cursor: string | undefined = start
    let pending: Promise<Step> | undefined
    this.#count++
    try {
      yield Buffer.from(filler)
      while (cursor !== undefined && !this.#closing.aborted) {
        pending ??= this.#next(call, filter, cursor, ended.signal)
        const step: Step | undefined = await withTimeout(this.#clock, tickMs, pending, () => undefined)
        if (step !== undefined) [cursor, pending] = [step.cursor, undefined]
        yield Buffer.from(step?.lines || filler)
      }
      // Clients fail on a last line that has only spaces.
      yield Buffer.from(noEvent)
    } finally {
      this.#count--
      ended.abort()
    }
  }

  /** Rejects if changes were lost. That breaks the connection, so the client sees a failure. */
  async #next(call: S3Call, filter: NotificationRule, after: string, signal: AbortSignal): Promise<Step> {
    try {
      const options = { prefix: filter.prefix, after, limit: pageChanges, waitMs: feedLimits.waitMaxMs, signal }
      const { changes, cursor } = await call.store.changes(call.bucketName, options)
      const current = await call.renewed()
      await current.authorize(listening)
      return { lines: await eventLines(current, filter, changes), cursor }
    } catch (error) {
      const { status } = asS3Error(error)
      if (status < 500) return { lines: '', cursor: undefined }
      if (status !== 503 || (isStoreError(error) && error.code === 'CHANGED')) throw error
      await sleep(this.#clock, tickMs, signal)
      return { lines: '', cursor: after }
    }
  }
}
