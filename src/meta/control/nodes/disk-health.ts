/**
 * The leader's view of disk health: the states that nodes report, and which disks are slower than their peers.
 *
 * States are stored in the metadata (`diskState`). Reasons and latencies come from the last heartbeat. Slowness
 * (core/health/slow.ts) is not stored: it only steers new replicas and reads away from a disk.
 */

import { type SpeedFigures, SlowWatch } from '../../../core/health/slow.ts'
import { failedDiskAdvice } from '../../../model/disks/advice.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import type { DiskState } from '../../../model/states.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from './topology.ts'
import type { DiskView, NodeView } from './views.ts'

/** Interval between comparisons. The latencies cover the last 20 s. */
const windowMs = 10_000
/** Maximum number of disks named in one status line. */
const namedMax = 3
const runbook = 'docs/operating/disks.md'
const restart = 'restart the node, which rebuilds the index from the log'

/** The state of a disk in the status, and why. */
export function shownHealth(disk: DiskView): { readonly state: DiskState; readonly reason: string } {
  if (disk.absent) return { state: 'failed', reason: 'missing from its node' }
  const { state } = disk.record
  if (disk.restartRepairs) return { state, reason: `${disk.reason || 'its index is damaged'}; ${restart}` }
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

function nameOf(disk: DiskView, reason: string = shownHealth(disk).reason): string {
  return `disk ${disk.number} of ${disk.record.node}${reason === '' ? '' : `: ${reason}`}`
}

function placeOf({ id, machine, isMachineKnown }: NodeView, path: string): string {
  if (!isMachineKnown) return `${path} of ${id}`
  return machine === id ? `${path} of machine ${id}` : `on machine ${machine}, ${path} of ${id}`
}

function listed(lines: readonly string[]): string {
  const more = lines.length > namedMax ? `; and ${lines.length - namedMax} more` : ''
  return `${lines.slice(0, namedMax).join('; ')}${more}`
}

/** Health codes for disks. An absent disk was taken out on purpose, and its chunks are reported elsewhere. */
export function diskCodes(disks: Iterable<DiskView>, nodes: Iterable<NodeView>): HealthFinding[] {
  const here = [...disks].filter((disk) => !disk.absent).sort((a, b) => a.number - b.number)
  const inState = (state: DiskState): string[] =>
    here.filter((disk) => shownHealth(disk).state === state).map((disk) => nameOf(disk))
  const isRepairable = (disk: DiskView): boolean => disk.restartRepairs && disk.record.state === 'failed'
  const repairable = here.filter(isRepairable).map((disk) => nameOf(disk, disk.reason))
  const faults = [...nodes].flatMap((node) =>
    node.faults.map(({ path, reason }) => `${placeOf(node, path)} cannot be opened: ${reason}`),
  )
  const broken = here.filter((disk) => disk.record.state === 'failed' && !disk.restartRepairs)
  const failed = broken.map((disk) => nameOf(disk))
  const readOnly = inState('read-only')
  const suspect = inState('suspect')
  const codes: HealthFinding[] = []
  const failures: string[] = []
  if (failed.length > 0) failures.push(`failed: ${listed(failed)}; ${failedDiskAdvice}: ${runbook}`)
  // Do not advise replacement: a healthy disk may have been configured twice. The reason says what to do.
  if (faults.length > 0) failures.push(`${listed(faults)}; see ${runbook}`)
  if (repairable.length > 0) failures.push(`failed: ${listed(repairable)}; ${restart}`)
  if (failures.length > 0) codes.push({ code: 'DISK_FAILED', severity: 'warning', summary: failures.join('; ') })
  if (readOnly.length > 0) {
    const summary = `read-only: ${listed(readOnly)}; fix the cause, then restart the node: ${runbook}`
    codes.push({ code: 'DISK_READ_ONLY', severity: 'warning', summary })
  }
  if (suspect.length > 0) {
    const summary = `suspect, receives no new data: ${listed(suspect)}; see ${runbook}`
    codes.push({ code: 'DISK_SUSPECT', severity: 'warning', summary })
  }
  return codes
}
