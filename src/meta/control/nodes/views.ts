/** The leader's view of one node or disk: the committed record, heartbeat data and derived state. See topology.ts. */

import type { SpeedFigures } from '../../../core/health/slow.ts'
import type { DiskRecord, NodeRecord, StoredReplicaState } from '../../../core/meta/schema/records.ts'
import type { NodeLocation } from '../../../core/placement/spread.ts'
import type { SmartState } from '../../../model/drives/drive.ts'
import { unnamedMachine } from '../../../model/disks/machine.ts'
import type { DiskNumber, MachineId, NodeId } from '../../../model/ids.ts'
import type { Health, ReplicaState } from '../../../model/states.ts'
import type { HeartbeatFacts, NodeCheck } from './heartbeat.ts'
import { limits } from '../../../model/limits.ts'

/** Why the replicas of a disk are neither valid nor lost (../reconcile/disk-checks.ts). */
export interface DiskCheck {
  readonly phase: 'stopped' | 'starting' | 'opening' | 'reporting'
  /** If false, repair replaces the replicas as usual. */
  readonly holdsRepair: boolean
  readonly sinceMs: number
}

export interface DiskView {
  readonly number: DiskNumber
  record: DiskRecord
  /** The machine of its node. */
  machine: MachineId
  /** Its directory, as last reported. Empty if it is not known, like `serial`. */
  path: string
  serial: string
  smart: SmartState
  smartReason: string
  capacityBytes: number
  usedBytes: number
  /** Writable bytes as of the last heartbeat. Estimated from the record before the first. */
  freeForNewBytes: number
  /** Bytes that the node's compaction adds to `freeForNewBytes` when they are needed. */
  compactableBytes: number
  /** Further bytes that only writes which free space may take. */
  headroomBytes: number
  /** Its filesystem is under pressure (../space/pressure.ts). */
  isShort: boolean
  /** It is short of space, but has room for a chunk once the reclamation in progress has ended. */
  expectsRoom: boolean
  /** What that reclamation frees. */
  comingBytes: number
  /** Set after NO_SPACE: nothing is placed here until then. */
  refusedUntilMs: number
  /** When this leader saw its drain begin. Monotonic. */
  drainedMs?: number
  chunks: number
  /** The part of `usedBytes` that is chunk data. */
  liveBytes: number
  /** An estimate of the part of `liveBytes` that only undo keeps. */
  undoBytes: number
  /** Replicas that writers committed here since the last heartbeat. */
  writtenBytes: number
  /** Id of its filesystem; empty when it is not known. */
  filesystem: string
  /** Opaque id of its drives. Empty if it is not known. */
  driveId: string
  /** Reported in this term. Until then `chunks` is unknown, and `usedBytes` dates from the node's start. */
  heard: boolean
  /** The reported reason for the disk's state. */
  reason: string
  /** The node reports a damaged index, which a restart rebuilds. */
  restartRepairs: boolean
  /** The node reports removed files that it still has open. A restart loses their data. */
  holdsRemovedFiles: boolean
  /** When it last did its work, in monotonic time. Absent if no report of this term has said so. */
  lastSuccessMs?: number
  speed: SpeedFigures
  /** Set to the reason while the disk is slower than its peers. */
  slow: string | undefined
  /** Its node is attached and does not have it. */
  absent: boolean
  /** Absent, and the node has opened all its directories. Only a restart can bring it back, so repair does not wait. */
  gone: boolean
  /** The disk has repeatedly failed to list its chunks. */
  unlisted: boolean
  check: DiskCheck | undefined
  /** Bytes placed here since its last heartbeat. */
  placedBytes: number
  /** Bytes of in-flight repair copies to this disk, which heartbeats may not include yet. */
  copyingBytes: number
  /** Bytes of copies that ended since the last heartbeat. */
  copiedBytes: number
  /** The last result of `isHealthy`. */
  healthy: boolean
  /** Placement weight. 0: accepts no new replicas. */
  weight: number
  /** Has space for drains and rebalancing. */
  takesMoves: boolean
}

export interface NodeView {
  readonly id: NodeId
  record: NodeRecord
  /** Never empty. It may be newer than the record's. One machine can have nodes in several zones. */
  machine: MachineId
  /** False if nothing shows where the node runs. It then counts as its own machine. */
  isMachineKnown: boolean
  health: Health
  /** When `health` last changed or this leader learned of the node. Monotonic. */
  turnedMs: number
  /** Why it is not up. */
  healthReason: string
  /** What is wrong with the addresses that it advertises; empty when nothing is known to be. */
  addressProblem: string
  inflightBytes: number
  /** Directories that it could not open. */
  faults: readonly { readonly path: string; readonly reason: string }[]
  /** The result of its health command, if one is configured. */
  check: NodeCheck | undefined
  /** Set for a flapping node. Until `steadyAtMs`, placement prefers other nodes. */
  unsteady: { readonly steadyAtMs: number; readonly absences: number } | undefined
  /** Wall time at which the grace of its last graceful shutdown ends. Disks that open slowly get the remainder. */
  graceUntilMs: number
  /** Monotonic time of its graceful shutdown. Undefined if there was none, or the node is back. */
  stoppedMs: number | undefined
}

/** The initial view of a disk, before its first heartbeat. */
export function diskView(number: DiskNumber, record: DiskRecord): DiskView {
  const { capacityBytes, usedBytes } = record
  const freeForNewBytes = Math.max(0, capacityBytes - usedBytes)
  return {
    number,
    record,
    machine: unnamedMachine(record.node),
    path: record.path ?? '',
    serial: record.serial ?? '',
    smart: 'unknown',
    smartReason: '',
    capacityBytes,
    usedBytes,
    freeForNewBytes,
    compactableBytes: 0,
    headroomBytes: 0,
    isShort: false,
    expectsRoom: false,
    comingBytes: 0,
    refusedUntilMs: 0,
    chunks: 0,
    liveBytes: 0,
    undoBytes: 0,
    writtenBytes: 0,
    filesystem: '',
    driveId: '',
    heard: false,
    reason: '',
    restartRepairs: false,
    holdsRemovedFiles: false,
    speed: { syncMs: 0, readMs: 0 },
    slow: undefined,
    absent: false,
    gone: false,
    unlisted: false,
    check: undefined,
    placedBytes: 0,
    copyingBytes: 0,
    copiedBytes: 0,
    healthy: true,
    weight: 0,
    takesMoves: false,
  }
}

export function takeRecord(view: DiskView, record: DiskRecord, nowMs: number): void {
  if (view.record.drain === undefined && record.drain !== undefined) view.drainedMs = nowMs
  view.record = record
}

/** Takes what a heartbeat says about the disk's drive and health. */
export function takeCondition(disk: DiskView, usage: HeartbeatFacts['disks'][number], nowMs: number): void {
  disk.path = usage.path || disk.path
  disk.serial = usage.drive.serial || disk.serial
  disk.driveId = usage.drive.driveId ?? ''
  disk.smart = usage.drive.smart
  disk.smartReason = usage.drive.smartReason
  disk.heard = true
  disk.reason = usage.reason
  disk.restartRepairs = usage.restartRepairs
  disk.holdsRemovedFiles = usage.holdsRemovedFiles
  if (usage.sinceSuccessMs > 0) disk.lastSuccessMs = nowMs - usage.sinceSuccessMs
  disk.speed = usage.speed
}

/** A suspect disk gets no new replicas and is read last, but its replicas are valid. */
export function isSuspect(disk: DiskView, node: NodeView): boolean {
  const { state } = disk.record
  return state === 'suspect' || (state === 'ok' && (disk.slow !== undefined || node.check?.suspect === true))
}

/** True when nothing suggests that the disk will fail soon. */
export function isHealthy(disk: DiskView, node: NodeView): boolean {
  return node.health === 'up' && disk.record.state === 'ok' && !isSuspect(disk, node)
}

/** False for a disk that does not come back with its node. */
export function comesBack({ record, gone }: DiskView): boolean {
  return record.state !== 'failed' && !record.removed && !gone
}

/** True when the disk is unreadable: it is fenced, or its node shut down gracefully and is not fenced yet. */
export function isUnavailable(disk: DiskRecord, node: NodeView | undefined): boolean {
  return !disk.live || node?.health === 'down'
}

/** The effective state of a replica, given its stored state and its disk. */
export function shownReplicaState(
  disk: DiskRecord | undefined,
  stored: StoredReplicaState,
  away = disk?.live !== true,
): ReplicaState {
  if (stored === 'corrupt' || stored === 'deleting') return stored
  if (stored === 'missing' || disk === undefined || away) return 'lost'
  if (stored === 'copying') return 'copying'
  return disk.reconciled ? 'current' : 'stale'
}

export function locationOfNode({ id, machine, record }: NodeView): NodeLocation {
  return { zone: record.zone, machine, node: id }
}

/** True for a disk that the cluster no longer counts on. */
export function isLeaving(disk: DiskView, { record: { mode, resumesDrain } }: NodeView): boolean {
  const { removed, drain } = disk.record
  return removed || drain !== undefined || mode === 'draining' || mode === 'decommissioned' || resumesDrain
}

/** True when only lack of space can keep the disk from accepting chunks. */
export function isWritable(disk: DiskView, node: NodeView | undefined): boolean {
  if (node?.health !== 'up' || node.record.mode !== 'active' || !disk.record.live) return false
  if (disk.record.drain !== undefined) return false
  return disk.heard && !disk.absent && !disk.unlisted && (disk.record.state === 'ok' || disk.record.state === 'suspect')
}

/** True while data takes less than 80 % of the space that the disk has for it. Optional copies of stripes stop there. */
export function hasHeadroom({ freeForNewBytes, liveBytes, undoBytes }: DiskView): boolean {
  return freeForNewBytes + undoBytes > (liveBytes - undoBytes) / 4
}

/** Space that non-urgent moves leave for client writes. Capped, since a large disk may be full of other files. */
const keptShare = 0.05
const keptBytesMin = 4 * limits.chunkBytesMax
const keptBytesMax = 8 * 2 ** 30

export function keptForClients({ capacityBytes }: DiskView): number {
  return Math.min(keptBytesMax, Math.max(keptBytesMin, keptShare * capacityBytes))
}
