/**
 * What the leader knows of a node and of a disk: the committed record, and what heartbeats and its own judgement add to it.
 * Topology keeps them; whoever is told of a change is given one.
 */

import type { SpeedFigures } from '../../../core/health/slow.ts'
import type { DiskRecord, NodeRecord, StoredReplicaState } from '../../../core/meta/schema/records.ts'
import type { DiskNumber, NodeId } from '../../../model/ids.ts'
import type { Health, ReplicaState } from '../../../model/states.ts'
import type { NodeCheck } from './heartbeat.ts'

export interface DiskView {
  readonly number: DiskNumber
  record: DiskRecord
  capacityBytes: number
  usedBytes: number
  /** Bytes that its node will take, as of the last heartbeat; before the first, what the record lets us expect. */
  freeForNewBytes: number
  /** A node refused a copy for want of room: nothing is placed here until then. */
  refusedUntilMs: number
  chunks: number
  /** Bytes in use that are chunks. */
  liveBytes: number
  /** Id of its filesystem; empty when it is not known. */
  filesystem: string
  /** Its node has told this leader of it: before, `chunks` is not known, and `usedBytes` is what it was when the node started. */
  heard: boolean
  /** Why the disk is in its state, as its node said last. */
  reason: string
  /** Its node said last that its index is damaged, which a restart mends. */
  restartMends: boolean
  speed: SpeedFigures
  /** Set while the leader finds it slow against its peers: the reason in words. */
  slow: string | undefined
  /** Its node is attached and does not have it. */
  absent: boolean
  /** Nor will it without a new start, for all its directories are open: nobody waits for the disk. */
  gone: boolean
  /** It failed again and again to say what it holds, and has not done so since. */
  unlisted: boolean
  /** Bytes placed here since its last heartbeat. */
  placedBytes: number
  /** Bytes of the copies that repair ordered here and that are under way: a heartbeat may not know of them yet. */
  copyingBytes: number
  /** The same of those that ended since its last heartbeat. */
  copiedBytes: number
  /** As `isFirm` said last. */
  firm: boolean
  /** In the placement table; 0: takes no new copies. */
  weight: number
  /** It takes what is moved though nothing is short. */
  takesMoves: boolean
}

export interface NodeView {
  readonly id: NodeId
  record: NodeRecord
  health: Health
  /** When that changed last, or this leader learned of the node; monotonic. */
  turnedMs: number
  /** Why it is not up. */
  healthReason: string
  /** What is wrong with the addresses that it advertises; empty when nothing is known to be. */
  addressProblem: string
  inflightBytes: number
  /** Directories that it could not open. */
  faults: readonly { readonly path: string; readonly reason: string }[]
  /** What its health command says; undefined without one. */
  check: NodeCheck | undefined
  /** Set when it came back once too often: until then new copies go to others where they can. */
  unsteady: { readonly steadyAtMs: number; readonly absences: number } | undefined
  /** Wall time that it had to come back when it last stopped in order: a disk that takes long to open has the rest of it. */
  graceUntilMs: number
  /** Monotonic time at which it said goodbye; undefined when it did not, or is back. */
  stoppedMs: number | undefined
}

/** What is known of a disk before its node has told of it. */
export function diskView(number: DiskNumber, record: DiskRecord): DiskView {
  const { capacityBytes, usedBytes } = record
  const freeForNewBytes = Math.max(0, capacityBytes - usedBytes)
  return {
    number,
    record,
    capacityBytes,
    usedBytes,
    freeForNewBytes,
    refusedUntilMs: 0,
    chunks: 0,
    liveBytes: 0,
    filesystem: '',
    heard: false,
    reason: '',
    restartMends: false,
    speed: { syncMs: 0, readMs: 0 },
    slow: undefined,
    absent: false,
    gone: false,
    unlisted: false,
    placedBytes: 0,
    copyingBytes: 0,
    copiedBytes: 0,
    firm: true,
    weight: 0,
    takesMoves: false,
  }
}

/** It takes nothing new and is read last, and what it holds counts. */
export function isSuspect(disk: DiskView, node: NodeView): boolean {
  const { state } = disk.record
  return state === 'suspect' || (state === 'ok' && (disk.slow !== undefined || node.check?.suspect === true))
}

/** Nothing says that what it holds may be gone soon. */
export function isFirm(disk: DiskView, node: NodeView): boolean {
  return node.health === 'up' && disk.record.state === 'ok' && !isSuspect(disk, node)
}

/** False for a disk that does not come back with its node. */
export function comesBack({ record, gone }: DiskView): boolean {
  return record.state !== 'failed' && !record.removed && !gone
}

/** What it holds cannot be read: it is fenced, or its node said goodbye and is fenced only if it does not come back. */
export function isAway(disk: DiskRecord, node: NodeView | undefined): boolean {
  return !disk.live || node?.health === 'down'
}

/** What a stored replica is worth now, by its disk. */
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
