/**
 * Measures the drains and first copies for `status`. The total of each is the most that it has had left. That is stored,
 * so the next leader shows the same share. Heartbeats drive the measurement, so it needs no timer.
 */

import { workKeys, workTotalsRecord, workVersion } from '../../../core/meta/work/schema.ts'
import { ProgressMeter, type WorkProgress } from '../../../model/tasks/progress.ts'
import type { Topology } from '../nodes/topology.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { remainingCopies, remainingDrains, remainingSummaries } from './remaining.ts'

const sampleMs = 5000

interface Measured {
  readonly meter: ProgressMeter
  readonly total: number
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
    for (const { id, left, ...name } of [
      ...remainingDrains(this.#topology),
      ...remainingCopies(context),
      ...remainingSummaries(context),
    ]) {
      const { meter, total: known } = before.get(id) ?? { meter: new ProgressMeter(), total: 0 }
      const total = Math.max(known, left ?? 0)
      after.set(id, { meter, total })
      this.#isDirty ||= total !== known
      if (left) running.push(meter.measure(context.nowMs(), { ...name, done: total - left, total }))
    }
    for (const [id, { total }] of before) this.#isDirty ||= total > 0 && !after.has(id)
    this.#measured = after
    return running
  }

  #load(): ReadonlyMap<string, Measured> {
    const totals = this.#context.points.records.get(workKeys.totals(), workTotalsRecord) ?? []
    return new Map(totals.map(({ id, total }) => [id, { total, meter: new ProgressMeter() }]))
  }
}
