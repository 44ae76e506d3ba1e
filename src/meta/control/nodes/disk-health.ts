/**
 * The leader's view of disk health: the states that nodes report, and which disks are slower than their peers.
 *
 * States are stored in the metadata (`diskState`). Reasons and latencies come from the last heartbeat. Slowness
 * (core/health/slow.ts) is not stored: it only steers new replicas and reads away from a disk.
 */

import { type SpeedFigures, SlowWatch } from '../../../core/health/slow.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import type { DiskState } from '../../../model/states.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from './topology.ts'
import type { DiskView } from './views.ts'

/** Interval between comparisons. The latencies cover the last 20 s. */
const windowMs = 10_000
export const indexAdvice = 'restart the node, which rebuilds the index from the log'

/** The state of a disk in the status, and why. */
export function shownHealth(disk: DiskView): { readonly state: DiskState; readonly reason: string } {
  if (disk.absent && disk.record.removed) return { state: 'failed', reason: 'removed, but it may hold lost chunks' }
  if (disk.absent && disk.check !== undefined) return { state: 'ok', reason: 'its node is opening it' }
  if (disk.absent) return { state: 'failed', reason: 'missing from its node' }
  const { state } = disk.record
  if (disk.restartRepairs) return { state, reason: `${disk.reason || 'its index is damaged'}; ${indexAdvice}` }
  if (state === 'ok' && disk.slow !== undefined) return { state: 'suspect', reason: disk.slow }
  return { state, reason: disk.reason }
}

/** Periodically compares the latency of all disks until the term ends. */
export class SlowDisks {
  readonly #context: LeaderContext
  readonly #topology: Topology
  readonly #watch = new SlowWatch()

  constructor(context: LeaderContext, topology: Topology) {
    this.#context = context
    this.#topology = topology
  }

  start(): void {
    this.#context.after(windowMs, () => {
      this.#window()
      this.start()
    })
  }

  #window(): void {
    const figures = new Map<DiskNumber, SpeedFigures>()
    for (const disk of this.#topology.disks.values()) {
      const node = this.#topology.nodes.get(disk.record.node)
      if (node?.health === 'up' && disk.record.live && !disk.absent) figures.set(disk.number, disk.speed)
    }
    const slow = this.#watch.window(figures)
    for (const disk of this.#topology.disks.values()) {
      const reason = slow.get(disk.number)
      if ((reason === undefined) === (disk.slow === undefined)) continue
      const fields = { disk: disk.number, node: disk.record.node }
      if (reason === undefined) this.#context.log.info('disk is no longer slow', fields)
      else this.#context.log.warn('disk is slow', { ...fields, reason })
      this.#topology.setSlow(disk.number, reason)
    }
  }
}
