/** The machines of the cluster with their nodes: those that have a record, and those that only their nodes name. */

import type { MachineProcess } from '../../../core/machines/down.ts'
import type { MachineRecord } from '../../../core/meta/machines/schema.ts'
import { readMembership } from '../../../core/meta/members/execute.ts'
import { addressOf } from '../../../model/address.ts'
import { sumSpace } from '../../../model/disks/space.ts'
import type { MachineMemberState, MachineState } from '../../../model/enrollment/machine-states.ts'
import { StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import { shortList } from '../../../model/short-list.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { PeerStatus } from '../../common/types.ts'
import type { MachineProcesses } from '../machines/processes.ts'
import type { Topology } from '../nodes/topology.ts'
import type { NodeView } from '../nodes/views.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { canAppend } from '../../../model/members/log-faults.ts'

export interface MachineView {
  readonly name: string
  /** Undefined unless it runs `holdfast server`. */
  readonly record: MachineRecord | undefined
  /** Without removed nodes. */
  readonly nodes: NodeView[]
  readonly members: PeerStatus[]
  readonly gateways: MachineProcess[]
  /** Only for a witness machine, which has no storage node to show this. */
  readonly witness?: { readonly isPresent: boolean; readonly isInMaintenance: boolean } | undefined
}

export interface MachineSources {
  readonly context: LeaderContext
  readonly topology: Topology
  readonly processes: Pick<MachineProcesses, 'list'>
}

export function witnessOf(context: LeaderContext, record: MachineRecord | undefined): MachineView['witness'] {
  if (record?.role !== 'witness') return undefined
  const isInMaintenance = (record.maintenanceUntilMs ?? 0) > context.env.clock.wallMs()
  return { isPresent: context.isMachinePresent?.(record) === true, isInMaintenance }
}

/** Sorted by name. */
export function machineViews({ context, topology, processes }: MachineSources): MachineView[] {
  const records = context.points.machines()
  const views = new Map<string, MachineView>()
  const viewOf = (name: string, record?: MachineRecord): MachineView => {
    const view = views.get(name) ?? {
      name,
      record,
      nodes: [],
      members: [],
      gateways: [],
      witness: witnessOf(context, record),
    }
    views.set(name, view)
    return view
  }
  for (const record of records) viewOf(record.name, record)
  const owners = new Map(records.flatMap(({ name, storageIds }) => storageIds.map((id) => [id, name] as const)))
  for (const node of topology.nodes.values()) {
    if (node.record.mode !== 'decommissioned') viewOf(owners.get(node.id) ?? node.machine).nodes.push(node)
  }
  const placed = processes.list()
  for (const peer of context.replicator.status().peers) {
    const owner = records.find(({ member }) => member?.id === peer.id)?.name
    viewOf(
      owner ?? placed.find(({ role, id }) => role === 'meta' && id === peer.id)?.machine ?? `meta:${peer.id}`,
    ).members.push(peer)
  }
  for (const one of placed) if (one.role === 'gateway') viewOf(one.machine).gateways.push(one)
  return [...views.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** Throws NOT_FOUND. */
export function findMachine(views: readonly MachineView[], name: string): MachineView {
  const view = views.find((one) => one.name === name)
  if (view !== undefined) return view
  const known = shortList(views.map((one) => one.name))
  throw new StoreError('NOT_FOUND', `${quote(name)} is not a machine of this cluster: it has ${known}`)
}

export function listMachines(sources: MachineSources): holdfast.v1.MachineList.$Properties {
  const { points, replicator } = sources.context
  const { count, leaving } = readMembership(points.records)
  const records = points.machines()
  const isForeign = ({ id, role }: PeerStatus): boolean =>
    role === 'witness' && !records.some(({ member }) => member?.id === id)
  const isChosen = records.length > 0 && !replicator.status().peers.some(isForeign)
  const machines = machineViews(sources).map((view) => entryOf(sources.topology, view, leaving.includes(view.name)))
  return { machines, memberCount: isChosen ? count : 0 }
}

function entryOf(topology: Topology, view: MachineView, isLeaving: boolean): holdfast.v1.ListedMachine.$Properties {
  const { name, record, nodes, members } = view
  const disks = nodes
    .flatMap((node) => node.record.disks.flatMap((number) => topology.disks.get(number) ?? []))
    .filter((disk) => !disk.record.removed)
  const working = disks.filter((disk) => disk.record.state !== 'failed' && !disk.absent)
  const { capacityBytes, usedBytes } = sumSpace(working)
  const zones = new Set([...nodes.map((node) => node.record.zone), ...members.flatMap(({ zone }) => zone ?? [])])
  return {
    name,
    role: record?.role ?? '',
    address: record
      ? addressOf(record.host, record.port)
      : (members[0]?.addresses[0] ?? nodes[0]?.record.addresses[0] ?? ''),
    zone: record?.zone ?? [...zones].join(','),
    state: isLeaving ? 'leaving' : stateOf(view),
    members: membersOf(view),
    nodes: nodes.map(({ id }) => id),
    disks: disks.length,
    failedDisks: disks.length - working.length,
    capacityBytes,
    usedBytes,
    storageDown: nodes.every(({ health }) => health === 'down'),
  }
}

/** A clean shutdown begins a short maintenance too, which no operator has asked for. */
export function isInMaintenance({ nodes, witness }: Pick<MachineView, 'nodes' | 'witness'>): boolean {
  return witness?.isInMaintenance ?? nodes.some(({ record }) => record.mode === 'maintenance' && !record.stopped)
}

function stateOf(view: MachineView): MachineState {
  if (isInMaintenance(view)) return 'maintenance'
  const voters = view.members.filter(({ role }) => role !== 'learner')
  const up = [
    ...view.nodes.map(({ health }) => health === 'up'),
    ...voters.map(({ reachable }) => reachable),
    ...view.gateways.map(({ state }) => state !== 'silent'),
  ]
  if (up.length === 0 && view.witness !== undefined) return view.witness.isPresent ? 'up' : 'down'
  if (up.length === 0) return 'starting'
  return up.every(Boolean) && voters.every(canAppend) ? 'up' : up.some(Boolean) ? 'degraded' : 'down'
}

function membersOf({ record, members }: MachineView): { id: string; state: MachineMemberState }[] {
  const own = record?.member
  const listed = members.map(({ id, role, reachable }) => {
    if (id === own?.id && record?.lostMember === true) return { id, state: 'lost' } as const
    if (role === 'learner') return { id, state: 'joining' } as const
    return { id, state: reachable ? role : ('down' as const) }
  })
  const isAwaited = own?.state === 'joining' && !members.some(({ id }) => id === own.id)
  return isAwaited ? [...listed, { id: own.id, state: 'joining' }] : listed
}
