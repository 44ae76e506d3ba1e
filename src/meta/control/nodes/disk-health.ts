/**
 * How the leader sees the health of disks: what their nodes report, and which are slow against their peers.
 *
 * The states are in the metadata (`diskState`); reasons and figures are as of the last heartbeat and are heard anew by the
 * next leader. Slowness is this leader's judgement alone (src/core/health/slow.ts): it keeps new copies and reads away and
 * changes nothing that is stored.
 */

import { type SpeedFigures, SlowWatch } from '../../../core/health/slow.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import type { DiskState } from '../../../model/states.ts'
import type { Term } from '../runtime/leader-context.ts'
import type { Topology } from './topology.ts'
import type { DiskView, NodeView } from './views.ts'

/** Figures are of the last 20 seconds; this often they are compared. */
const windowMs = 10_000
/** Disks that one line of the status names. */
const namedMax = 3
const runbook = 'docs/operating/replace-a-disk.md'
const restart = 'restart the node, which rebuilds the index from the log'

/** The state of a disk in the status, and why. */
export function shownHealth(disk: DiskView): { readonly state: DiskState; readonly reason: string } {
  if (disk.absent) return { state: 'failed', reason: 'its node runs without it' }
  const { state } = disk.record
  if (disk.restartMends) return { state, reason: `${disk.reason || 'its index is damaged'}; ${restart}` }
  if (state === 'ok' && disk.slow !== undefined) return { state: 'suspect', reason: disk.slow }
  return { state, reason: disk.reason }
}

/** Compares the speed of all disks, window by window, until the term is over. */
export class SlowDisks {
  readonly #term: Term
  readonly #topology: Topology
  readonly #watch = new SlowWatch()

  constructor(term: Term, topology: Topology) {
    this.#term = term
    this.#topology = topology
  }

  start(): void {
    this.#term.after(windowMs, () => {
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
      if (reason === undefined) this.#term.log.info('disk is no longer slow', fields)
      else this.#term.log.warn('disk is slow', { ...fields, reason })
      this.#topology.setSlow(disk.number, reason)
    }
  }
}

function nameOf(disk: DiskView, reason: string = shownHealth(disk).reason): string {
  return `disk ${disk.number} of ${disk.record.node}${reason === '' ? '' : `: ${reason}`}`
}

function listed(lines: readonly string[]): string {
  const more = lines.length > namedMax ? `; and ${lines.length - namedMax} more` : ''
  return `${lines.slice(0, namedMax).join('; ')}${more}`
}

/** The named findings about disks. One that its node runs without was taken out by someone: what it held is named elsewhere. */
export function diskCodes(disks: Iterable<DiskView>, nodes: Iterable<NodeView>): HealthFinding[] {
  const here = [...disks].filter((disk) => !disk.absent).sort((a, b) => a.number - b.number)
  const inState = (state: DiskState): string[] =>
    here.filter((disk) => shownHealth(disk).state === state).map((disk) => nameOf(disk))
  const isMendable = (disk: DiskView): boolean => disk.restartMends && disk.record.state === 'failed'
  const mendable = here.filter(isMendable).map((disk) => nameOf(disk, disk.reason))
  const faults = [...nodes].flatMap((node) =>
    node.faults.map(({ path, reason }) => `${path} of ${node.id} does not open: ${reason}`),
  )
  const broken = here.filter((disk) => disk.record.state === 'failed' && !disk.restartMends)
  const failed = broken.map((disk) => nameOf(disk))
  const readOnly = inState('read-only')
  const suspect = inState('suspect')
  const codes: HealthFinding[] = []
  const failures: string[] = []
  if (failed.length > 0) failures.push(`failed: ${listed(failed)}; replace the disk: ${runbook}`)
  // The reason says what to do: it may be a sound disk that was given twice.
  if (faults.length > 0) failures.push(`${listed(faults)}; see ${runbook}`)
  if (mendable.length > 0) failures.push(`failed: ${listed(mendable)}; ${restart}`)
  if (failures.length > 0) codes.push({ code: 'DISK_FAILED', severity: 'warning', summary: failures.join('; ') })
  if (readOnly.length > 0) {
    const summary = `read-only: ${listed(readOnly)}; mend the filesystem, then restart the node: ${runbook}`
    codes.push({ code: 'DISK_READ_ONLY', severity: 'warning', summary })
  }
  if (suspect.length > 0) {
    const summary = `suspect, gets nothing new: ${listed(suspect)}; see ${runbook}`
    codes.push({ code: 'DISK_SUSPECT', severity: 'warning', summary })
  }
  return codes
}
