/**
 * The meta nodes, storage nodes and gateways of each machine, and the machines that are down.
 *
 * From cluster version 4 the machines of meta nodes and gateways are stored, because a new leader may never have heard from them.
 */

import { downMachines, type MachineProcess } from '../../../core/machines/down.ts'
import { resolveMachines } from '../../../core/machines/resolve.ts'
import { versionOf } from '../../../core/meta/schema/commands.ts'
import type { ProcessMachine } from '../../../core/meta/schema/records.ts'
import { isMachineName, type ProcessRole, processRoles } from '../../../model/disks/machine.ts'
import type { MachineId } from '../../../model/ids.ts'
import { shortList } from '../../../model/short-list.ts'
import type { Sample } from '../../../ports/metrics.ts'
import type { Gateways } from '../gateways/gateways.ts'
import type { HealthControl } from '../nodes/health-control.ts'
import type { Topology } from '../nodes/topology.ts'
import type { NodeView } from '../nodes/views.ts'
import { type LeaderContext, Worker } from '../runtime/leader-context.ts'
import { locateMetaNodes } from './meta-locations.ts'

export interface ProcessParts {
  readonly topology: Topology
  readonly gateways: Gateways
  readonly health: Pick<HealthControl, 'isHeartbeating' | 'silentMs'>
  readonly incidents: {
    lastSignMs(node: NodeView): number
    /** T0 of the machine's open incident. */
    machineSinceMs(machine: MachineId): number | undefined
  }
}

export interface DownMachine {
  readonly name: MachineId
  readonly processes: readonly MachineProcess[]
  /** Wall time of its last sign of life. Undefined if it has only meta nodes. */
  readonly sinceMs: number | undefined
}

export class MachineProcesses {
  readonly #context: LeaderContext
  readonly #parts: ProcessParts
  readonly #store: Worker
  #stored: readonly ProcessMachine[] = []

  /** `parts` are looked up on use, because some are created later. */
  constructor(context: LeaderContext, parts: ProcessParts) {
    this.#context = context
    this.#parts = parts
    this.#store = new Worker(context, 'record the machines of meta nodes and gateways', () => this.#record())
  }

  async load(): Promise<void> {
    this.#stored = (await this.#context.queries.processMachines())?.processes ?? []
  }

  /** Stores the machines if they have changed. */
  save(): void {
    if (this.#context.version >= versionOf('setProcessMachines', false)) this.#store.kick()
  }

  /** The processes whose machine has a name: meta nodes, then storage nodes, then gateways. */
  list(): MachineProcess[] {
    const { topology } = this.#parts
    const { peers } = this.#context.replicator.status()
    const storage = [...topology.nodes.values()]
      .filter(({ record }) => record.mode !== 'decommissioned')
      .sort((a, b) => (a.id < b.id ? -1 : 1))
    const meta = locateMetaNodes(topology, peers)
    const onKernels = [
      ...storage.map(({ id, machine }) => ({ machine, boot: topology.nodeMachines.factsOf(id).report?.boot })),
      ...meta.map(({ machine }, at) => ({ machine, boot: peers[at]?.machine?.boot })),
    ]
    return [
      ...meta.map(({ id, machine, reachable }) => this.#placed('meta', id, machine, reachable ? 'running' : 'silent')),
      ...storage.map((node) => this.#placed('storage', node.id, node.machine, this.#stateOf(node))),
      ...this.#gateways(onKernels),
    ].filter(({ machine }) => isMachineName(machine))
  }

  /** By id. */
  machinesOf(role: ProcessRole): Map<string, MachineId> {
    return new Map(this.list().flatMap((one) => (one.role === role ? [[one.id, one.machine]] : [])))
  }

  down(all: readonly MachineProcess[] = this.list()): DownMachine[] {
    const { incidents } = this.#parts
    const isTracked = (machine: MachineId): boolean =>
      incidents.machineSinceMs(machine) !== undefined ||
      this.#context.points.machines().some(({ name }) => name === machine)
    const maintained = this.maintainedWitnesses
    const names = downMachines(all, isTracked).filter((name) => !maintained.includes(name))
    return names.map((name) => {
      const processes = all.filter(({ machine }) => machine === name)
      return { name, processes, sinceMs: incidents.machineSinceMs(name) ?? this.#lastSignMs(processes) }
    })
  }

  /** A witness has no storage node whose mode could show its maintenance. */
  get maintainedWitnesses(): string[] {
    const { points, env } = this.#context
    return points
      .machines()
      .flatMap(({ name, maintenanceUntilMs = 0 }) => (maintenanceUntilMs > env.clock.wallMs() ? name : []))
  }

  samples(): Sample[] {
    const all = this.list()
    const down = new Set(this.down(all).map(({ name }) => name))
    return all.map(({ machine, role, id }) => ({
      name: 'holdfast_machine_down',
      value: Number(down.has(machine)),
      labels: { machine, role, id },
    }))
  }

  /** A process that does not run keeps its machine. */
  #placed(role: ProcessRole, id: string, reported: MachineId, state: MachineProcess['state']): MachineProcess {
    const stored = state === 'running' ? undefined : this.#stored.find((one) => one.role === role && one.id === id)
    return { role, id, machine: stored?.machine ?? reported, state }
  }

  #stateOf({ id, health, record, stoppedMs }: NodeView): MachineProcess['state'] {
    if (this.#parts.health.isHeartbeating(id)) return 'running'
    if (record.mode === 'maintenance' || (stoppedMs !== undefined && record.health !== 'down')) return 'stopped'
    return health === 'up' ? 'unknown' : 'silent'
  }

  /** A gateway without `--machine` is on the machine of the nodes that share its kernel. It never changes their names. */
  #gateways(nodes: readonly { readonly machine: MachineId; readonly boot: string | undefined }[]): MachineProcess[] {
    const gateways = this.#parts.gateways.signs()
    const own = resolveMachines(
      gateways.map(({ id, report, state }) => ({ id, report, previous: undefined, isRunning: state === 'running' })),
    )
    return gateways.map(({ id, report, state }) => {
      const kernel = report?.declared === false && report.boot !== '' ? report.boot : null
      const [beside, other] = new Set(nodes.flatMap(({ machine, boot }) => (boot === kernel ? machine : [])))
      return this.#placed('gateway', id, (other === undefined ? beside : undefined) ?? own.get(id) ?? '', state)
    })
  }

  /** A gateway's time comes second, because a new leader knows only that of its own election. */
  #lastSignMs(processes: readonly MachineProcess[]): number | undefined {
    const { topology, health, incidents, gateways } = this.#parts
    const wallMs = this.#context.env.clock.wallMs()
    const has = (role: ProcessRole, id: string): boolean => processes.some((one) => one.role === role && one.id === id)
    const ofStorage = [...topology.nodes.values()]
      .filter(({ id }) => has('storage', id))
      .map((node) => (node.record.health === 'down' ? incidents.lastSignMs(node) : wallMs - health.silentMs(node.id)))
    const ofGateways = gateways.list().flatMap(({ id, lastSeenMs }) => (has('gateway', id) && lastSeenMs) || [])
    const times = ofStorage.length > 0 ? ofStorage : ofGateways
    return times.length === 0 ? undefined : Math.max(...times)
  }

  async #record(): Promise<void> {
    const processes = this.list().flatMap(({ role, id, machine }) => (role === 'storage' ? [] : { role, id, machine }))
    const textOf = (list: readonly ProcessMachine[]): string =>
      list.map(({ role, id, machine }) => `${role} ${id} ${machine}`).join()
    if (textOf(processes) === textOf(this.#stored)) return
    const reply = await this.#context.propose({ kind: 'setProcessMachines', processes })
    if (reply.ok) this.#stored = processes
  }
}

/** `meta m1; storage s1, s4; gateway g1`. */
export function describeProcesses(processes: readonly MachineProcess[]): string {
  const idsOf = (role: ProcessRole): string[] => processes.flatMap((one) => (one.role === role ? one.id : []))
  return processRoles
    .flatMap((role) => (idsOf(role).length === 0 ? [] : `${role} ${shortList(idsOf(role))}`))
    .join('; ')
}
