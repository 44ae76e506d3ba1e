/** Deletes the expiring snapshots whose time is over, and reports a schedule that nobody follows. */

import { expiryMs } from '../../../core/meta/undo/read.ts'
import { expiredOf, type Inventory, scheduledOf } from '../../../core/volume/expiry.ts'
import { StoreError } from '../../../model/errors.ts'
import { showAge } from '../../../model/tasks/tasks.ts'
import { Alarm, type LeaderContext } from '../runtime/leader-context.ts'
import { bucketOfSnapshots, dropSnapshot, readInventory } from './inventory.ts'

const passMs = 60_000
/** How late a scheduled snapshot may be. A new leader waits this long too, because an outage explains the gap. */
const lateMs = 15 * 60_000
const expiryTask = 'expire snapshots'
const watchTask = 'watch the snapshot schedules'

export class SnapshotExpiry {
  readonly #context: LeaderContext
  readonly #alarm: Alarm
  #hasWatched = false

  constructor(context: LeaderContext) {
    this.#context = context
    this.#alarm = new Alarm(context, () => {
      const bucket = bucketOfSnapshots(context)
      if (bucket === undefined) return this.start()
      context.run(expiryTask, () => this.#pass(bucket).finally(() => this.start()))
    })
  }

  start(): void {
    this.#alarm.setEarlier(this.#context.nowMs() + passMs)
  }

  async #pass(bucket: number): Promise<void> {
    const context = this.#context
    const progressed = (): void => context.task(expiryTask).progressed()
    const inventory = await readInventory(context, bucket, progressed)
    this.#watch(inventory)
    const isOver = (dateMs: number, periodMs: number): boolean =>
      expiryMs(context.time, dateMs, periodMs, context.env.clock.wallMs()) <= context.confirmedMs()
    for (const snapshot of expiredOf(inventory, isOver))
      await dropSnapshot(context, bucket, snapshot, 'period', progressed)
  }

  #watch(inventory: Inventory): void {
    const context = this.#context
    if (context.nowMs() - context.startedMs < lateMs) return
    const taken = scheduledOf(inventory)
    const late = [...inventory.volumes].flatMap(([name, head]) => {
      if (!head?.schedule) return []
      const lastMs = Math.max(head.schedule.sinceMs, taken.get(name)?.at(-1)?.changedMs ?? 0)
      const ageMs = context.env.clock.wallMs() - context.startOf(lastMs)
      return ageMs > head.schedule.everyMs + lateMs ? { name, ageMs } : []
    })
    const [first] = late
    if (first === undefined) return this.#hasWatched ? context.task(watchTask).succeeded() : undefined
    this.#hasWatched = true
    const others = late.length > 1 ? `, and ${late.length - 1} more are late` : ''
    const gap = `volume ${first.name} has had no scheduled snapshot for ${showAge(first.ageMs)}${others}`
    const advice = 'only "holdfast server" takes them, and "holdfast tasks" shows its errors'
    context.task(watchTask).failed(new StoreError('CONDITION_FAILED', `${gap}: ${advice}`))
  }
}
