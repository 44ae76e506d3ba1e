/** Forgets the kept versions whose period is over, and more if the metadata has too many (undo rule 4). */

import { bucketsMax } from '../../../core/meta/objects/buckets.ts'
import { keys } from '../../../core/meta/schema/keys.ts'
import { appliedRecord } from '../../../core/meta/schema/records.ts'
import { dayMs } from '../../../core/meta/undo/queue.ts'
import { clusterUndoOf, expiryMs, settingOf } from '../../../core/meta/undo/read.ts'
import { noPeriod, periodRecord, undoBatchMax, undoKeys } from '../../../core/meta/undo/schema.ts'
import { excessRecords, recordsMin, spareRecords } from '../../../core/space/undo-records.ts'
import { Alarm, type LeaderContext, Worker } from '../runtime/leader-context.ts'
import { readByBucket, type UndoQueues } from './queues.ts'
import { RecordLimit } from './record-limit.ts'

/** Versions that expire within this time share an entry of the log. */
const passMs = 10_000
const waitMsMax = 3_600_000

export class UndoExpiry {
  readonly #context: LeaderContext
  readonly #queues: UndoQueues
  readonly #isMetaShort: () => boolean
  readonly #limit: RecordLimit
  readonly #worker: Worker
  readonly #alarm: Alarm

  constructor(context: LeaderContext, queues: UndoQueues, isMetaShort: () => boolean) {
    this.#context = context
    this.#queues = queues
    this.#isMetaShort = isMetaShort
    this.#limit = new RecordLimit(context, queues, () => this.#worker.progressed())
    this.#worker = new Worker(context, 'expire kept versions', async () => {
      await this.#expire()
      await this.#limitBuckets()
      await this.#limitRecords()
    })
    this.#alarm = new Alarm(context, () => this.start())
  }

  /** At the start of a term, when deletes are no longer held, and when a period or cluster time has changed. */
  start(): void {
    this.#worker.kick()
  }

  schedule(waitMs = 0): void {
    this.#alarm.setEarlier(this.#context.nowMs() + Math.min(Math.max(waitMs, passMs), waitMsMax))
  }

  async #expire(): Promise<void> {
    const context = this.#context
    const buckets = [...(await this.#queues.read())].filter(([, { first, end }]) => first < end)
    if (buckets.length === 0) return
    const periods = await readByBucket(context.queries, undoKeys.period, periodRecord)
    const [confirmedMs, nowMs] = [context.confirmedMs(), context.env.clock.wallMs()]
    for (const [bucket, { name, oldestMs }] of buckets) {
      const { periodMs } = settingOf(context.points.defaults(), name, periods.get(bucket) ?? noPeriod)
      const waitMs = expiryMs(context.time, oldestMs, periodMs, nowMs) - confirmedMs
      if (waitMs <= 0) await this.#forgetAll(bucket, 'period')
      this.schedule(waitMs)
    }
  }

  /** Goes on while `apply` takes whole batches. */
  async #forgetAll(bucket: number, cause: 'period' | 'metadata'): Promise<void> {
    for (let end = 0; ;) {
      this.#worker.progressed()
      const queue = (await this.#queues.read()).get(bucket)
      if (queue === undefined || queue.first < end) return
      end = queue.first + undoBatchMax
      if (!(await this.#queues.forget([{ bucket, position: end - 1 }], cause))) return
    }
  }

  async #limitBuckets(): Promise<void> {
    for (const bucket of await this.#limit.surplusBuckets(bucketsMax)) await this.#forgetAll(bucket, 'metadata')
  }

  async #limitRecords(): Promise<void> {
    const context = this.#context
    const queues = [...(await this.#queues.read()).values()].filter(({ first, end }) => first < end)
    const kept = queues.reduce((sum, { first, end }) => sum + end - first, 0)
    const spare = context.config.undoSpareRecords ?? spareRecords
    if (kept <= Math.min(recordsMin, spare)) return
    // Puts and other programs can also end the room for them.
    this.schedule()
    const { records } = context.points
    const oldestMs = queues.reduce((oldest, queue) => Math.min(oldest, queue.oldestMs), Number.POSITIVE_INFINITY)
    const peaks = clusterUndoOf(records).peaks.filter(({ day }) => day >= Math.floor(oldestMs / dayMs))
    const live = records.get(keys.applied(), appliedRecord)?.objects ?? 0
    const peak = Math.max(live, ...peaks.map(({ objects }) => objects))
    const excess = excessRecords({ kept, live, peak, isMetaShort: this.#isMetaShort() }, spare)
    if (excess > 0 && !context.deletesHeld) await this.#limit.forget(excess, spare)
  }
}
