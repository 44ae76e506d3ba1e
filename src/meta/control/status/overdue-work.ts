/** Finds repair that makes no progress and scrubs that stay behind, although their tasks run without an error. */

import { diskName } from '../../../model/disks/name.ts'
import { type HealthFinding, withAdvice } from '../../../model/health-codes.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import { shortList } from '../../../model/short-list.ts'
import { type ParkReason, underReplicatedClasses } from '../../../model/states.ts'
import { showAge } from '../../../model/tasks/tasks.ts'
import type { Topology } from '../nodes/topology.ts'
import type { Repair } from '../repair/repair.ts'
import { type LeaderContext, Worker } from '../runtime/leader-context.ts'
import type { ScrubControl } from '../verify/scrub-control.ts'

const checkMs = 60_000
const stuckMs = 30 * 60_000
const debtMaxMs = 86_400_000
/** The debt is projected from the current rate, which falls while clients are busy. */
const lateMs = 6 * 3_600_000
/** The findings about chunks and machines already say that a node is missing. */
const lacksNode: readonly ParkReason[] = ['no-target', 'source-away', 'no-better-zone']

interface Parts {
  readonly topology: Topology
  readonly repair: Repair
  readonly scrub: Pick<ScrubControl, 'summary'>
}

export class OverdueWork {
  readonly #context: LeaderContext
  readonly #parts: Parts
  #progress: { readonly repaired: number; readonly atMs: number }
  #behind = new Map<DiskNumber, { readonly sinceMs: number; readonly debtMs: number }>()

  constructor(context: LeaderContext, parts: Parts) {
    this.#context = context
    this.#parts = parts
    this.#progress = { repaired: 0, atMs: context.nowMs() }
  }

  /** Both findings need a condition that has lasted, also while no client asks for the status. */
  start(): void {
    const worker = new Worker(this.#context, 'watch the progress of repair and scrub', async () => {
      this.findings()
      this.#context.after(checkMs, () => worker.kick())
    })
    worker.kick()
  }

  findings(): { codes: HealthFinding[]; notices: HealthFinding[] } {
    return { codes: this.#stuckRepair(), notices: this.#lateScrubs() }
  }

  #stuckRepair(): HealthFinding[] {
    const { queue, meter, holds } = this.#parts.repair
    const nowMs = this.#context.nowMs()
    const parked = (reasons: readonly ParkReason[]): number =>
      queue.countParked(
        (reason, group) => reasons.includes(reason) && underReplicatedClasses.some((one) => one === group.class),
      )
    // Chunks may wait longer for a machine than `stuckMs`.
    const delayed = queue.groups.filter(
      ({ state, attempts, facts, class: need }) =>
        state === 'waiting' && attempts === 0 && (facts.stripe !== undefined || need === 'degraded'),
    )
    const chunks = queue.short - parked(lacksNode) - delayed.reduce((sum, { size }) => sum + size, 0)
    const isAwaited = [...this.#parts.topology.nodes.values()].some(
      ({ health, record }) => health === 'down' && record.mode === 'maintenance',
    )
    if (chunks <= 0 || isAwaited || holds.active.length > 0 || meter.repaired !== this.#progress.repaired) {
      this.#progress = { repaired: meter.repaired, atMs: nowMs }
    }
    if (nowMs - this.#progress.atMs < stuckMs) return []
    const stuck = `repair has copied nothing for ${showAge(nowMs - this.#progress.atMs)}, and ${chunks} ${chunks === 1 ? 'chunk lacks' : 'chunks lack'} replicas`
    const text =
      parked(['no-space']) > 0
        ? { summary: `${stuck}: no disk that may take them has room` }
        : withAdvice(stuck, 'see "holdfast repair status"')
    return [{ code: 'REPAIR_STUCK', severity: 'warning', ...text }]
  }

  #lateScrubs(): HealthFinding[] {
    const nowMs = this.#context.nowMs()
    const before = this.#behind
    this.#behind = new Map()
    for (const one of this.#parts.scrub.summary().disks ?? []) {
      const [disk, debtMs] = [one.disk ?? 0, 1000 * (one.report?.debtSeconds ?? 0)]
      if (debtMs > debtMaxMs) this.#behind.set(disk, { sinceMs: before.get(disk)?.sinceMs ?? nowMs, debtMs })
    }
    const lines = [...this.#behind].flatMap(([number, { sinceMs, debtMs }]) => {
      const disk = this.#parts.topology.disks.get(number)
      return disk?.record.live === true && nowMs - sinceMs >= lateMs ? `${showAge(debtMs)} on ${diskName(disk)}` : []
    })
    const summary = `corruption is found late, because the scrub is behind by ${shortList(lines, ', ', 3)}`
    return lines.length === 0 ? [] : [{ code: 'SCRUB_LATE', severity: 'notice', summary }]
  }
}
