/**
 * Storage nodes and their disks: registration, fencing, modes and removal (docs/RULES.md, rule 3).
 *
 * Invariants: a disk's generation never decreases. It rises whenever the disk's contents are in doubt: on a process
 * restart, a node declared down, or a disk failure. `reconciled` implies `live`. If the same process re-registers an
 * unfenced disk, the generation stays, so that a leader change does not fail writes in flight.
 */

import type { DiskNumber, NodeId } from '../../../model/ids.ts'
import { isNodeId } from '../../../model/ids.ts'
import type { DiskState, Mode } from '../../../model/states.ts'
import { noteRevocation } from '../access/settings.ts'
import type { Command, Reply } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import { noteLoss } from '../objects/losses.ts'
import { clusterRecord, type DiskRecord, diskRecord, type NodeRecord, nodeRecord } from '../schema/records.ts'
import { demand, refuse } from '../refuse.ts'
import { uint } from '../../../base/schema.ts'
import { quote } from '../../../model/names.ts'
import type { Transaction } from '../view.ts'

/** Disks of one node. */
const disksOfNodeMax = 256
/** From this cluster version, removing a down node keeps `sinceMs`: the time its replicas became unavailable. */
const downSinceVersion = 2

type Registration = Extract<Command, { kind: 'registerNode' }>
type RegisteredDisk = Registration['disks'][number]

export function getDisk(tx: Transaction, number: DiskNumber): DiskRecord | undefined {
  return tx.get(keys.disk(number), diskRecord)
}

function putDisk(tx: Transaction, number: DiskNumber, record: DiskRecord): void {
  tx.put(keys.disk(number), diskRecord, record)
  tx.effect({ kind: 'disk', disk: number })
}

/** Registers a node's process. Returns each disk's number and generation, in the command's order. */
export function registerNode(tx: Transaction, body: Registration): Reply {
  demand(isNodeId(body.node), `node id ${quote(body.node)} is not valid: use a-z, 0-9, ".", "_" and "-"`)
  demand(body.disks.length <= disksOfNodeMax, `node ${body.node} has too many disks: use at most ${disksOfNodeMax}`)
  const ids = new Set(body.disks.map((disk) => disk.id))
  demand(ids.size === body.disks.length, `node ${body.node} names a disk twice: give each disk once`)
  const before = tx.get(keys.node(body.node), nodeRecord)
  if (before?.mode === 'decommissioned') {
    refuse(
      'CONDITION_FAILED',
      `node ${body.node} was removed from the cluster: stop it, or reactivate it with "holdfast node activate ${body.node}"`,
    )
  }
  const sameProcess = before?.incarnation === body.incarnation
  const disks = body.disks.map((disk) => registerDisk(tx, body.node, disk, sameProcess))
  const numbers = disks.map((disk) => disk.number)
  const absent = (before?.disks ?? []).filter((number) => !numbers.includes(number))
  const kept = absent.filter((number) => getDisk(tx, number)?.node === body.node)
  for (const number of kept) fenceDisk(tx, number)
  tx.put(keys.node(body.node), nodeRecord, {
    ...before,
    addresses: body.addresses,
    zone: body.zone,
    health: 'up',
    ...modeAfterStart(before),
    incarnation: body.incarnation,
    sinceMs: before?.health === 'up' ? before.sinceMs : tx.nowMs,
    disks: [...numbers, ...kept],
  })
  tx.effect({ kind: 'node', node: body.node })
  return { ok: true, kind: 'registered', disks }
}

type ModeFields = Pick<NodeRecord, 'mode' | 'maintenanceUntilMs' | 'stopped' | 'resumesDrain'>

const active: ModeFields = { mode: 'active', maintenanceUntilMs: 0, stopped: false, resumesDrain: false }

/** A restart ends the maintenance that a clean shutdown began. Modes set by an operator stay. */
function modeAfterStart(before: NodeRecord | undefined): ModeFields {
  if (before === undefined || before.stopped) return active
  const { mode, maintenanceUntilMs, stopped, resumesDrain } = before
  return { mode, maintenanceUntilMs, stopped, resumesDrain }
}

function registerDisk(
  tx: Transaction,
  node: NodeId,
  disk: RegisteredDisk,
  sameProcess: boolean,
): { readonly id: string; readonly number: DiskNumber; readonly generation: number } {
  const known = tx.get(keys.diskById(disk.id), uint)
  const number = known ?? newDiskNumber(tx, disk.id)
  const before = getDisk(tx, number)
  const live = disk.state !== 'failed'
  const unbroken = sameProcess && live && before?.live === true && before.node === node
  const generation = before === undefined ? 1 : unbroken ? before.generation : before.generation + 1
  if (before !== undefined && before.node !== node) leaveNode(tx, before.node, number)
  if (before?.live === true && !unbroken) noteLoss(tx)
  putDisk(tx, number, {
    ...before,
    id: disk.id,
    node,
    generation,
    live,
    // A new disk has no known replicas, so there is nothing to reconcile.
    reconciled: live && (before === undefined || (unbroken && before.reconciled)),
    state: disk.state,
    capacityBytes: disk.capacityBytes,
    usedBytes: disk.usedBytes,
    removed: false,
  })
  return { id: disk.id, number, generation }
}

/**
 * Unlists a moved disk from its former node, which would otherwise show it forever, even after its removal. Only from
 * cluster version 2, because older binaries leave it listed.
 */
function leaveNode(tx: Transaction, node: NodeId, number: DiskNumber): void {
  const former = tx.get(keys.node(node), nodeRecord)
  if (former === undefined || tx.cluster().version < 2) return
  putNode(tx, node, { ...former, disks: former.disks.filter((one) => one !== number) })
}

function newDiskNumber(tx: Transaction, id: string): DiskNumber {
  const cluster = tx.cluster()
  tx.put(keys.cluster(), clusterRecord, { ...cluster, nextDisk: cluster.nextDisk + 1 })
  tx.put(keys.diskById(id), uint, cluster.nextDisk)
  return cluster.nextDisk
}

/** Invalidates everything that the disk acknowledged in its old generation. */
export function fenceDisk(tx: Transaction, number: DiskNumber, generations = 1, state?: DiskState): void {
  const disk = getDisk(tx, number)
  if (disk === undefined) return
  if (disk.live) noteLoss(tx)
  putDisk(tx, number, {
    ...disk,
    generation: disk.generation + generations,
    live: false,
    reconciled: false,
    state: state ?? disk.state,
  })
}

/** Fences a node that was declared down; ignored when it has started anew meanwhile. */
export function nodeDown(tx: Transaction, node: NodeId, incarnation: string): void {
  const before = tx.get(keys.node(node), nodeRecord)
  if (before === undefined || before.incarnation !== incarnation || before.health === 'down') return
  for (const number of before.disks) if (getDisk(tx, number)?.node === node) fenceDisk(tx, number)
  tx.put(keys.node(node), nodeRecord, { ...before, health: 'down', sinceMs: tx.nowMs })
  tx.effect({ kind: 'node', node })
}

/** Stores a disk's reported state, and fences a failed disk. Ignored for another generation. */
export function diskState(tx: Transaction, number: DiskNumber, generation: number, state: DiskState): void {
  const disk = getDisk(tx, number)
  if (disk === undefined || disk.generation !== generation || disk.state === state) return
  if (state === 'failed') fenceDisk(tx, number, 1, state)
  // Only a new registration clears `failed`.
  else if (disk.state !== 'failed') putDisk(tx, number, { ...disk, state })
}

/** The disk's full report for this generation was reconciled, so its replicas are valid again. */
export function reconciled(tx: Transaction, number: DiskNumber, generation: number): void {
  const disk = getDisk(tx, number)
  if (disk === undefined || disk.generation !== generation || !disk.live || disk.reconciled) return
  putDisk(tx, number, { ...disk, reconciled: true })
}

/** Ignored for a disk that was removed meanwhile. */
export function changeDisk(
  tx: Transaction,
  number: DiskNumber,
  change: Pick<DiskRecord, 'path' | 'serial' | 'drain'>,
): void {
  const disk = getDisk(tx, number)
  if (disk?.removed === false) putDisk(tx, number, { ...disk, ...change })
}

function getNode(tx: Transaction, node: NodeId): NodeRecord {
  const record = tx.get(keys.node(node), nodeRecord)
  if (record === undefined) refuse('NOT_FOUND', `node ${quote(node)} is not registered: check the id`)
  return record
}

function putNode(tx: Transaction, node: NodeId, record: NodeRecord): void {
  tx.put(keys.node(node), nodeRecord, record)
  tx.effect({ kind: 'node', node })
}

export function setMachines(tx: Transaction, body: Extract<Command, { kind: 'setMachines' }>): void {
  for (const { node, machine, report } of body.nodes) {
    demand(machine !== '', `node ${quote(node)} needs a machine name`)
    putNode(tx, node, { ...getNode(tx, node), machine, machineReport: report })
  }
}

/** Also reactivates a removed node. Its disks become valid again after it registers and reports. */
export function setMode(tx: Transaction, node: NodeId, mode: Mode): void {
  const before = getNode(tx, node)
  demand(mode === 'active' || mode === 'draining', `mode ${mode} is not set this way: use maintain or remove`)
  demand(mode === 'active' || before.mode !== 'decommissioned', `node ${node} was removed: there is nothing to drain`)
  putNode(tx, node, { ...before, ...active, mode })
}

export function maintain(tx: Transaction, body: Extract<Command, { kind: 'maintain' }>): void {
  const before = getNode(tx, body.node)
  // A clean shutdown does not override a mode set by an operator.
  if (body.stopped && before.mode !== 'active') return
  demand(before.mode !== 'decommissioned', `node ${body.node} was removed: activate it first`)
  const { untilMs, stopped } = body
  const resumesDrain = before.mode === 'draining' || before.resumesDrain
  putNode(tx, body.node, { ...before, mode: 'maintenance', maintenanceUntilMs: untilMs, stopped, resumesDrain })
}

export function endMaintenance(tx: Transaction, node: NodeId, untilMs: number): void {
  const before = tx.get(keys.node(node), nodeRecord)
  if (before?.mode !== 'maintenance' || before.maintenanceUntilMs !== untilMs) return
  putNode(tx, node, { ...before, ...active, mode: before.resumesDrain ? 'draining' : 'active' })
}

/** Removes a node or disk permanently. A disk with a chunk's last replica stays listed until repair or deletion. */
export function remove(tx: Transaction, body: Extract<Command, { kind: 'remove' }>): void {
  const node = getNode(tx, body.node)
  if (body.disk === 0) {
    // A disk moved to another node before cluster version 2 is still listed here.
    const disks = node.disks.filter((number) => getDisk(tx, number)?.node === body.node)
    for (const number of disks) removeDisk(tx, number)
    const wasDown = node.health === 'down' && tx.cluster().version >= downSinceVersion
    const sinceMs = wasDown ? node.sinceMs : tx.nowMs
    putNode(tx, body.node, { ...node, ...active, mode: 'decommissioned', health: 'down', sinceMs, disks })
    noteRevocation(tx, 'storage', body.node)
    return
  }
  const disk = getDisk(tx, body.disk)
  if (disk === undefined || disk.node !== body.node) {
    refuse('NOT_FOUND', `node ${body.node} has no disk ${body.disk}: "holdfast node show ${body.node}" lists them`)
  }
  if (disk.live) {
    refuse(
      'CONDITION_FAILED',
      `disk ${body.disk} of node ${body.node} is in use: stop the node or take the disk out first`,
    )
  }
  removeDisk(tx, body.disk)
}

function removeDisk(tx: Transaction, number: DiskNumber): void {
  fenceDisk(tx, number)
  const disk = getDisk(tx, number)
  if (disk !== undefined) putDisk(tx, number, { ...disk, removed: true, drain: undefined })
}

/** Deletes a removed disk's record; if it returns, it is a new disk. A removed node's record stays, to keep it out. */
export function forgetDisk(tx: Transaction, number: DiskNumber): void {
  const disk = getDisk(tx, number)
  if (disk?.removed !== true) return
  tx.del(keys.disk(number))
  tx.del(keys.diskById(disk.id))
  tx.effect({ kind: 'disk', disk: number })
  const node = tx.get(keys.node(disk.node), nodeRecord)
  if (node !== undefined) putNode(tx, disk.node, { ...node, disks: node.disks.filter((one) => one !== number) })
}
