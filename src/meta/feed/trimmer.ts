/**
 * Proposes the entries that trim change feeds. `apply` decides what they trim (core/meta/feed/trim.ts).
 *
 * A feed is checked a second after it changes, and when its oldest change expires. A cluster without a feed, or whose
 * feeds are empty, has no timer.
 */

import { StoreError } from '../../model/errors.ts'
import { s3Version } from '../../model/objects/attributes.ts'
import { Alarm, type LeaderContext, Worker } from '../control/runtime/leader-context.ts'

/** Collects the changes of a busy feed for one entry. */
const gatherMs = 1000
/** The pause after each entry leaves the node to its clients. */
const pauseMs = 10
/** A timer cannot run for weeks, and the wall clock may be set in the meantime. */
const sleepMaxMs = 3_600_000

export class FeedTrimmer {
  readonly #context: LeaderContext
  readonly #worker: Worker
  readonly #alarm: Alarm
  /** The monotonic time of the next check, by bucket number. */
  readonly #checks = new Map<number, number>()
  #isLoaded = false

  constructor(context: LeaderContext) {
    this.#context = context
    this.#worker = new Worker(context, 'trim change feeds', () => this.#pass())
    this.#alarm = new Alarm(context, () => this.#worker.kick())
  }

  /** At the start of a term, and when deletes are no longer held. */
  start(): void {
    if (this.#context.version >= s3Version) this.#worker.kick()
  }

  changed(bucket: number): void {
    this.#checkIn(bucket, gatherMs)
  }

  #checkIn(bucket: number, delayMs: number): void {
    const atMs = this.#context.nowMs() + delayMs
    if (atMs >= (this.#checks.get(bucket) ?? Number.POSITIVE_INFINITY)) return
    this.#checks.set(bucket, atMs)
    this.#alarm.setEarlier(atMs)
  }

  /** Gives each feed one entry, so that a long removal does not hold up the others. */
  async #pass(): Promise<void> {
    const context = this.#context
    await context.marksPending
    if (context.deletesHeld) return
    if (!this.#isLoaded) for (const bucket of await context.queries.bucketsWithFeed()) this.changed(bucket)
    this.#isLoaded = true
    const nowMs = context.nowMs()
    for (const [bucket] of [...this.#checks].filter(([, atMs]) => atMs <= nowMs)) {
      const before = context.points.feedTrimWork(bucket)
      if (before !== undefined && before.dueMs <= context.confirmedMs()) await this.#trim(bucket)
      this.#checks.delete(bucket)
      const work = context.points.feedTrimWork(bucket)
      if (work === undefined) continue
      const waitMs = Math.max(work.dueMs - context.confirmedMs(), gatherMs)
      this.#checkIn(bucket, work.isRemoving ? 0 : Math.min(waitMs, sleepMaxMs))
    }
    let nextMs = Number.POSITIVE_INFINITY
    for (const atMs of this.#checks.values()) nextMs = Math.min(nextMs, atMs)
    this.#alarm.set(nextMs)
  }

  async #trim(bucket: number): Promise<void> {
    const reply = await this.#context.propose({ kind: 'trimFeed', bucket })
    if (!reply.ok) throw new StoreError(reply.code, `trim a change feed: ${reply.message}`)
    this.#worker.progressed()
    await this.#context.sleep(pauseMs)
  }
}
