/**
 * Measures the drains and first copies for `status`. The total of each is the most that it has had left. That is stored,
 * so the next leader shows the same share. Heartbeats drive the measurement, so it needs no timer.
 */

import { workKeys, workTotalsRecord, workVersion } from '../../../core/meta/work/schema.ts'
import { ProgressMeter, type WorkProgress } from '../../../model/tasks/progress.ts'
import type { Topology } from '../nodes/topology.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { remainingCopies, remainingDrains, remainingRefill, remainingSummaries } from './remaining.ts'
import type { DiskNumber } from '../../../model/ids.ts'

const sampleMs = 5000
/** A scan of fewer chunks takes under a second. */
const largeChunks = 100_000
/** A drain that has moved nothing for this long may be stuck, or as complete as it can get. */
const stalledMs = 60_000

interface Measured {
  readonly meter: ProgressMeter
  readonly total: number
  readonly left?: number | undefined
  /** When `left` was first seen or last fell. */
  readonly movedMs?: number
}

export class LongWork {
  readonly #context: LeaderContext
  readonly #topology: Topology
  #measured: ReadonlyMap<string, Measured> | undefined
  #nextMs = 0
  #isDirty = false

  constructor(context: LeaderContext, topology: Topology) {
    this.#context = context
    this.#topology = topology
  }

  /** Call it after each heartbeat. */
  heard(): void {
    const context = this.#context
    if (context.nowMs() < this.#nextMs) return
    this.#nextMs = context.nowMs() + sampleMs
    this.measure()
    if (!this.#isDirty || context.version < workVersion) return
    this.#isDirty = false
    const totals = [...(this.#measured ?? [])].flatMap(([id, { total }]) => (total > 0 ? { id, total } : []))
    context.run(
      'record the size of long work',
      async () => void (await context.propose({ kind: 'saveWorkTotals', totals })),
    )
  }

  /** Call it only once the topology is loaded. */
  measure(): WorkProgress[] {
    const context = this.#context
    const before = this.#measured ?? this.#load()
    const after = new Map<string, Measured>()
    const running: WorkProgress[] = []
    for (const { id, left, work, subject, unit, total: stored = 0 } of [
      ...remainingDrains(this.#topology),
      ...remainingCopies(context),
      ...remainingRefill(context),
      ...remainingSummaries(context),
    ]) {
      const last: Measured = before.get(id) ?? { meter: new ProgressMeter(), total: 0 }
      const { meter, total: known, movedMs = context.nowMs() } = last
      const total = Math.max(known, stored, left ?? 0)
      after.set(id, {
        meter,
        total,
        left,
        movedMs: left !== undefined && left < (last.left ?? 0) ? context.nowMs() : movedMs,
      })
      this.#isDirty ||= total !== known
      if (left) running.push(meter.measure(context.nowMs(), { work, subject, unit, done: total - left, total }))
    }
    for (const [id, { total }] of before) this.#isDirty ||= total > 0 && !after.has(id)
    this.#measured = after
    return context.scans.progress === undefined ? running : [...running, context.scans.progress]
  }

  /** True while a large drain of these disks advances. A scan of their chunks would only show that it has not ended. */
  isMoving(numbers: readonly DiskNumber[]): boolean {
    this.measure()
    return remainingDrains(this.#topology).some(({ id, left, disks = [] }) => {
      const chunks = disks.reduce((sum, disk) => sum + (numbers.includes(disk.number) ? disk.chunks : 0), 0)
      const idleMs = this.#context.nowMs() - (this.#measured?.get(id)?.movedMs ?? 0)
      return left !== undefined && chunks >= largeChunks && idleMs < stalledMs
    })
  }

  #load(): ReadonlyMap<string, Measured> {
    const totals = this.#context.points.records.get(workKeys.totals(), workTotalsRecord) ?? []
    return new Map(totals.map(({ id, total }) => [id, { total, meter: new ProgressMeter() }]))
  }
}
