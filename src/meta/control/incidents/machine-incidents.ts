/**
 * Groups the incidents of a dead machine's processes into one. Each process gets its incident as soon as it is missed, so that
 * no repair goes uncounted while the leader cannot yet tell a dead process from a dead machine.
 */

import { openMax, partsMax } from '../../../core/meta/replicas/incidents.ts'
import { versionOf } from '../../../core/meta/schema/commands.ts'
import type { IncidentRecord } from '../../../core/meta/schema/records.ts'
import type { ProcessRole } from '../../../model/disks/machine.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import type { IncidentKind } from '../../../model/states.ts'
import { describeProcesses, type DownMachine, type MachineProcesses } from '../machines/processes.ts'
import type { Topology } from '../nodes/topology.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { type GatewayFacts, isGatewayDown } from './gateway-progress.ts'
import { readIncidents, withParts } from './parts.ts'
import type { IncidentProgress, Note } from './progress.ts'

export interface MachineParts {
  readonly topology: Topology
  readonly gateways: GatewayFacts
  readonly processes: Pick<MachineProcesses, 'list' | 'down'>
}

const roles: Partial<Record<IncidentKind, ProcessRole>> = { node: 'storage', 'meta-leader': 'meta', gateway: 'gateway' }
/** A process whose last sign is this much older than the machine's had failed by itself. */
const togetherMs = 30_000
/** A part may have closed before the machine is known to be down. It is looked for among this many incidents. */
const recentMax = 128

export class MachineIncidents {
  readonly #context: LeaderContext
  readonly #parts: MachineParts
  readonly #progress: Pick<IncidentProgress, 'isFullyReplicated'>

  constructor(context: LeaderContext, parts: MachineParts, progress: Pick<IncidentProgress, 'isFullyReplicated'>) {
    this.#context = context
    this.#parts = parts
    this.#progress = progress
  }

  /** Adds the incidents of each dead machine's processes to the machine's incident, and opens that if there is none. */
  async group(open: readonly IncidentRecord[]): Promise<void> {
    const loose = open.filter(({ kind, partOf }) => partOf === undefined && (kind in roles || kind === 'zone'))
    if (loose.length === 0 || this.#context.version < versionOf('groupIncidents', false)) return
    for (const machine of this.#parts.processes.down()) {
      const disks = machine.processes.flatMap(({ role, id }) =>
        role === 'storage' ? (this.#parts.topology.nodes.get(id)?.record.disks ?? []) : [],
      )
      if (loose.some((record) => isOf(machine, disks, record))) await this.#group(machine, disks)
    }
  }

  async #group(machine: DownMachine, disks: readonly DiskNumber[]): Promise<void> {
    const { queries } = this.#context
    const head = await queries.incidents()
    if (head === undefined) return
    const from = Math.max(head.from, head.next - recentMax)
    const known = await queries.incidentsFrom(from, head.next)
    const older = head.open.filter((id) => id < from)
    const all = [...(await readIncidents(queries, older)), ...known]
    const whole = all.find(
      ({ record: { kind, subject, closedMs } }) => kind === 'machine' && subject === machine.name && closedMs === 0,
    )?.record
    if (whole === undefined && head.open.length >= openMax) return
    const own = all.filter(({ record }) => record.partOf === undefined && isOf(machine, disks, record))
    const failedMs = whole?.lastGoodMs ?? Math.max(...own.map(({ record }) => record.lastGoodMs))
    const parts = own
      .filter(({ record }) => record.lastGoodMs >= failedMs - togetherMs)
      .slice(0, partsMax - (whole?.parts?.length ?? 0))
      .map(({ id }) => id)
    if (parts.length === 0) return
    const cause = `none of its processes answers (${describeProcesses(machine.processes)})`
    await this.#context.propose({ kind: 'groupIncidents', machine: machine.name, cause, disks, parts })
  }

  /** Closes a machine's incident once the machine is back with its gateway or removed, its parts have closed and the data is whole. */
  async next(record: IncidentRecord): Promise<Note | undefined> {
    const states = this.#parts.processes
      .list()
      .flatMap(({ machine, state }) => (machine === record.subject ? state : []))
    const ending = states.includes('running')
      ? 'is back'
      : states.includes('stopped')
        ? 'is in maintenance'
        : states.length === 0 && 'has left the cluster'
    if (ending === false) return undefined
    const parts = await readIncidents(this.#context.queries, record.parts)
    if (parts.some((part) => part.record.closedMs === 0)) return undefined
    if (ending === 'is back' && parts.some((part) => isGatewayDown(this.#parts.gateways, part.record))) return undefined
    if (!(await this.#progress.isFullyReplicated(record))) return undefined
    const { verifiedMs } = withParts(record, parts)
    return { close: true, verifiedMs, decisions: [`the machine ${ending}, and no chunk waits for repair`] }
  }
}

/** True for the incident of a process of the machine, and for that of a zone with no other machine. */
function isOf(
  { processes }: DownMachine,
  own: readonly DiskNumber[],
  { kind, subject, disks }: IncidentRecord,
): boolean {
  if (kind === 'zone') return disks.length > 0 && disks.every((disk) => own.includes(disk))
  return processes.some(({ role, id }) => role === roles[kind] && id === subject)
}
