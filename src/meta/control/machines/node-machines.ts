/**
 * The machine of each storage node, from the nodes' reports. From cluster version 4 it is also stored in the node's record, so that
 * later leaders know it while the node is down.
 */

import { type MachineFacts, mayBeSameMachine, resolveMachines } from '../../../core/machines/resolve.ts'
import { versionOf } from '../../../core/meta/schema/commands.ts'
import { hostOf } from '../../../model/address.ts'
import { isMachineReport, type MachineReport, unnamedMachine } from '../../../model/disks/machine.ts'
import type { MachineId, NodeId } from '../../../model/ids.ts'
import type { NodeView } from '../nodes/views.ts'
import { type LeaderContext, Worker } from '../runtime/leader-context.ts'

const nodesPerCommand = 256

export class NodeMachines {
  readonly #context: LeaderContext
  readonly #nodes: ReadonlyMap<NodeId, NodeView>
  readonly #changed: (nodes: readonly NodeView[]) => void
  /** What this leader has learned. It is newer than the records. */
  readonly #facts = new Map<NodeId, MachineFacts>()
  readonly #store: Worker

  /** `changed` gets the nodes whose machine has changed. */
  constructor(
    context: LeaderContext,
    nodes: ReadonlyMap<NodeId, NodeView>,
    changed: (nodes: readonly NodeView[]) => void,
  ) {
    this.#context = context
    this.#nodes = nodes
    this.#changed = changed
    this.#store = new Worker(context, 'record the machines of nodes', () => this.#record())
  }

  factsOf(id: NodeId): MachineFacts {
    const record = this.#nodes.get(id)?.record
    return this.#facts.get(id) ?? { id, report: record?.machineReport, previous: record?.machine, isRunning: false }
  }

  reported(id: NodeId, report: MachineReport): void {
    const before = this.factsOf(id)
    const stays = before.report === undefined || mayBeSameMachine(before.report, report)
    this.#facts.set(id, { id, report, previous: stays ? before.previous : undefined, isRunning: true })
    this.update()
  }

  /** An older node reports only its boot id, and only in heartbeats. */
  heard(id: NodeId, boot: string): void {
    const { report, isRunning } = this.factsOf(id)
    const isSame = report?.boot === boot
    if (boot === '' || (isSame && isRunning)) return
    const latest = isSame ? report : { name: '', declared: false, boot }
    if (isMachineReport(latest)) this.reported(id, latest)
  }

  /** Its boot id no longer shows which kernel runs on its machine. */
  silent(id: NodeId): void {
    const facts = this.#facts.get(id)
    if (facts !== undefined) this.#facts.set(id, { ...facts, isRunning: false })
  }

  /** Call it when a node's record or the cluster version has changed. */
  update(): void {
    const nodes = [...this.#nodes.values()].filter(({ record }) => record.mode !== 'decommissioned')
    const machines = resolveMachines(nodes.map(({ id }) => this.factsOf(id)))
    if (machines.size === 0) return
    for (const [id, previous] of machines) this.#facts.set(id, { ...this.factsOf(id), previous })
    const atHost = machinesByHost(
      nodes.map(({ id, record: { addresses } }) => ({ id, addresses })),
      machines,
    )
    const sole = this.#soleMachine(atHost)
    const changed: NodeView[] = []
    for (const node of nodes) {
      const known = machines.get(node.id) ?? atHost.get(advertisedHost(node.record.addresses)) ?? sole
      const machine = known ?? unnamedMachine(node.id)
      if (machine !== node.machine || node.isMachineKnown !== (known !== undefined)) changed.push(node)
      node.machine = machine
      node.isMachineKnown = known !== undefined
    }
    if (changed.length > 0) this.#changed(changed)
    if (this.#context.version >= versionOf('setMachines', false)) this.#store.kick()
  }

  /**
   * The machine of a cluster that runs in containers of one host, each with its own address. A node that has never reported would
   * otherwise count as a second machine, and puts would wait for it.
   */
  #soleMachine(atHost: ReadonlyMap<string, MachineId | undefined>): MachineId | undefined {
    const machines = new Set(atHost.values())
    if (atHost.size < 2 || machines.size > 1) return undefined
    const boots = new Set([...this.#facts.values()].map(({ report }) => report?.boot))
    const meta = this.#context.replicator.status().peers.flatMap(({ machine }) => machine?.boot || [])
    return meta.length > 0 && meta.every((boot) => boots.has(boot)) ? [...machines][0] : undefined
  }

  async #record(): Promise<void> {
    const stale = [...this.#facts.values()].flatMap(({ id, report, previous: machine }) => {
      const record = this.#context.points.node(id)
      if (record === undefined || report === undefined || machine === undefined) return []
      const { name, declared, boot } = record.machineReport ?? {}
      const isStored = name === report.name && declared === report.declared && boot === report.boot
      return isStored && record.machine === machine ? [] : [{ node: id, machine, report }]
    })
    for (let at = 0; at < stale.length; at += nodesPerCommand) {
      await this.#context.propose({ kind: 'setMachines', nodes: stale.slice(at, at + nodesPerCommand) })
    }
  }
}

export function advertisedHost(addresses: readonly string[]): string {
  return hostOf(addresses[0] ?? '')
}

/** The advertised hosts that belong to exactly one machine. They locate nodes that have never reported. */
export function machinesByHost(
  nodes: readonly { readonly id: NodeId; readonly addresses: readonly string[] }[],
  machines: ReadonlyMap<NodeId, MachineId>,
): Map<string, MachineId | undefined> {
  const atHost = new Map<string, MachineId | undefined>()
  for (const node of nodes) {
    const [host, machine] = [advertisedHost(node.addresses), machines.get(node.id)]
    if (machine !== undefined) atHost.set(host, atHost.has(host) && atHost.get(host) !== machine ? undefined : machine)
  }
  return atHost
}
