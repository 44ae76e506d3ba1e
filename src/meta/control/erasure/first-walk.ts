/**
 * Queues the versions that a bucket had when it got its policy, and empties the queue of a bucket that lost its policy.
 * The cursor is replicated, so a new leader continues the walk, and does not repeat one that has ended.
 */

import { mayFormStripe } from '../../../core/meta/conversion/queue.ts'
import {
  conversionBatchMax,
  type ConversionRecord,
  conversionQueueVersion,
} from '../../../core/meta/conversion/schema.ts'
import { versionIdOf } from '../../../core/meta/objects/versions.ts'
import { Alarm, type LeaderContext, Worker } from '../runtime/leader-context.ts'
import { objectsAt, stepRecords } from './object-chunks.ts'
import { conversionOf } from './queue-reader.ts'

/** The cursor is stored after this many steps at the latest. */
const stepsMax = 32

export class FirstWalk {
  readonly #context: LeaderContext
  readonly #withPolicy: () => Iterable<number>
  readonly #worker: Worker
  readonly #alarm: Alarm
  #notBeforeMs = 0

  constructor(context: LeaderContext, withPolicy: () => Iterable<number>) {
    this.#context = context
    this.#withPolicy = withPolicy
    this.#worker = new Worker(context, 'queue objects for erasure coding', () => this.#pass())
    this.#alarm = new Alarm(context, () => this.wake())
  }

  wake(): void {
    this.#notBeforeMs = 0
    if (this.#context.version >= conversionQueueVersion) this.#worker.kick()
  }

  /** Pauses the walks, and continues them after the delay. */
  postpone(delayMs: number): void {
    this.#notBeforeMs = this.#context.nowMs() + delayMs
    this.#alarm.set(this.#notBeforeMs)
  }

  /** The buckets take turns. */
  async #pass(): Promise<void> {
    const context = this.#context
    for (let hasMore = true; hasMore && context.nowMs() >= this.#notBeforeMs;) {
      hasMore = false
      for (const bucket of this.#withPolicy()) {
        if (conversionOf(context, bucket) === undefined) await context.propose({ kind: 'openConversion', bucket })
      }
      for (const { bucket, record } of await context.queries.conversions()) {
        if (await (record.hasPolicy ? this.#advance(bucket, record) : this.#empty(bucket, record))) hasMore = true
        this.#worker.progressed()
      }
    }
  }

  /** False if the walk had ended. */
  async #advance(bucket: number, record: ConversionRecord): Promise<boolean> {
    const context = this.#context
    let { cursor, walked } = record
    if (cursor.range === 'end') return false
    const found: { key: string; versionId: string }[] = []
    for (
      let steps = 0;
      steps < stepsMax && cursor.range !== 'end' && found.length + stepRecords <= conversionBatchMax;
      steps++
    ) {
      const startMs = context.nowMs()
      const { listed, next, records } = await objectsAt(context.queries, bucket, cursor)
      for (const { key, object } of listed)
        if (mayFormStripe(object)) found.push({ key, versionId: versionIdOf(object) })
      cursor = next
      walked += records
      // This leaves half of the node's time to its clients.
      await context.sleep(context.nowMs() - startMs)
    }
    await context.propose({ kind: 'advanceConversion', bucket, epoch: record.epoch, cursor, walked, found })
    return true
  }

  async #empty(bucket: number, { epoch, objects }: ConversionRecord): Promise<boolean> {
    const context = this.#context
    const done = await context.queries.queuedVersions(bucket, objects === 0, undefined, conversionBatchMax)
    if (done.length === 0) return conversionOf(context, bucket)?.objects !== objects
    await context.propose({ kind: 'settleConversion', bucket, epoch, done, parked: [] })
    return true
  }
}
