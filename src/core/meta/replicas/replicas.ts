/**
 * Replica state changes after the commit: copied, missing, corrupt, trimmed, reclaimed, deleted.
 *
 * Invariants (docs/RULES.md, rules 3 and 4): a disk's report is accepted only while it is live, and for its current
 * generation. A replica enters `deleting` only by `trim`, with proof of enough other replicas or of a whole stripe,
 * by `trimKept`, by the seal of a stripe, or because the chunk is reclaimed. Only the deletion itself ends `deleting`.
 */

import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { formatChunkId } from '../../../model/ids.ts'
import { majority } from '../../../model/limits.ts'
import { isValidReplica } from '../objects/acks.ts'
import { getChunk, isReferenced, isReclaimed, putChunk, withFreeSlot } from './chunks.ts'
import type { Command, ReplicaChange } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import { guardingStripe, mayTrimMember, type MemberTrim, outlastsRemoval } from './members.ts'
import { noteRepaired } from './incidents.ts'
import { mayBeCommitted, spendId, spentIdsVersion } from './spent-ids.ts'
import { noteLostCopy } from '../objects/losses.ts'
import { getDisk } from './nodes.ts'
import { type ChunkRecord, findingRecord, findingSlots, type ReplicaRecord } from '../schema/records.ts'
import { refuse } from '../refuse.ts'
import type { Transaction } from '../view.ts'
import { isPostdated } from '../time/hold.ts'

/** Time that a `copying` replica gets before its absence is acted on (rule 10). */
const copyingDeadlineMs = 10_000

/** Applies the controllers' reports about replicas, and ignores stale ones. */
export function changeReplicas(tx: Transaction, changes: readonly ReplicaChange[]): void {
  for (const change of changes) {
    const chunk = getChunk(tx, change.chunk)
    const disk = getDisk(tx, change.disk)
    if (chunk === undefined || disk === undefined || !disk.live || disk.generation !== change.generation) continue
    const replica = chunk.replicas.find((one) => one.disk === change.disk)
    if (change.change === 'copied' || change.change === 'repaired') copied(tx, change, chunk, replica)
    else if (replica !== undefined) applyReplicaFault(tx, change, chunk, replica)
  }
}

function copied(tx: Transaction, change: ReplicaChange, chunk: ChunkRecord, replica: ReplicaRecord | undefined): void {
  if (replica?.state === 'deleting' || replica?.state === 'current') return
  if (isReclaimed(chunk)) {
    // The chunk was reclaimed before the copy finished, so delete this replica too.
    setReplica(tx, change.chunk, chunk, { disk: change.disk, generation: change.generation, state: 'deleting' })
    tx.effect({ kind: 'deleting', chunk: change.chunk, disk: change.disk, generation: change.generation })
    return
  }
  setReplica(tx, change.chunk, chunk, { disk: change.disk, generation: change.generation, state: 'current' })
  if (replica?.state === 'corrupt') markRepaired(tx, change.chunk, change.disk)
  if (change.change === 'repaired') noteRepaired(tx, change.chunk, change.disk, chunk)
  forgetRemoved(tx, change.chunk, chunk.copies)
}

/** Drops a chunk's replicas on removed disks, if it is unreferenced, has `enough` others, or its stripe is whole. */
function forgetRemoved(tx: Transaction, id: ChunkId, enough: number): void {
  const chunk = getChunk(tx, id)
  const removed = chunk?.replicas.filter((replica) => getDisk(tx, replica.disk)?.removed === true) ?? []
  if (chunk === undefined || removed.length === 0) return
  // A returning disk's replica is trusted only after reconciliation.
  const sound = chunk.replicas.filter(
    ({ disk, state }) => state === 'current' && getDisk(tx, disk)?.reconciled === true,
  )
  const stripe = guardingStripe(tx, chunk)
  const rest = chunk.replicas.filter((replica) => {
    if (!removed.includes(replica)) return true
    if (stripe !== undefined) return replica.state === 'current' && !outlastsRemoval(tx, stripe, chunk)
    // Keep only a good replica that may still be needed: it records where the data was.
    return (
      replica.state === 'current' && isReferenced(chunk) && sound.length < (chunk.keptMs === undefined ? enough : 1)
    )
  })
  if (rest.length < chunk.replicas.length) putChunk(tx, id, { ...chunk, replicas: rest })
}

/** The leader lists chunks that are fully replicated or have no repair target. A majority of replicas suffices. */
export function forgetReplicas(tx: Transaction, number: DiskNumber, chunks: readonly ChunkId[]): void {
  if (getDisk(tx, number)?.removed !== true) return
  for (const id of chunks) forgetRemoved(tx, id, majority(getChunk(tx, id)?.copies ?? 0))
}

function applyReplicaFault(tx: Transaction, change: ReplicaChange, chunk: ChunkRecord, replica: ReplicaRecord): void {
  const { state } = replica
  if (change.change !== 'copy-failed' && isValidReplica(getDisk(tx, change.disk), replica)) {
    const left = chunk.replicas.filter((one) => one !== replica && isValidReplica(getDisk(tx, one.disk), one))
    noteLostCopy(tx, chunk, left.length)
  }
  const overdue = chunk.committedMs + copyingDeadlineMs <= tx.nowMs || isPostdated(chunk.committedMs, tx.nowMs)
  if (change.change === 'corrupt') {
    if (state !== 'current' && state !== 'copying') return
    setReplica(tx, change.chunk, chunk, { ...replica, state: 'corrupt' })
    recordFinding(tx, change)
  } else if (state === 'copying') {
    if (overdue) dropReplica(tx, change.chunk, chunk, change.disk)
  } else if (change.change === 'missing') {
    if (state === 'deleting') dropReplica(tx, change.chunk, chunk, change.disk)
    else if (state !== 'missing') {
      setReplica(tx, change.chunk, chunk, { ...replica, state: 'missing' })
      if (state === 'corrupt') markRepaired(tx, change.chunk, change.disk)
    }
  }
}

function setReplica(tx: Transaction, id: ChunkId, chunk: ChunkRecord, replica: ReplicaRecord): void {
  const at = chunk.replicas.findIndex((one) => one.disk === replica.disk)
  if (at >= 0) {
    putChunk(tx, id, { ...chunk, replicas: chunk.replicas.with(at, replica) })
    return
  }
  const room = withFreeSlot(chunk.replicas, (disk) => getDisk(tx, disk)?.live === true)
  if (room !== undefined) putChunk(tx, id, { ...chunk, replicas: [...room, replica] })
}

function dropReplica(tx: Transaction, id: ChunkId, chunk: ChunkRecord, disk: DiskNumber): void {
  putChunk(tx, id, { ...chunk, replicas: chunk.replicas.filter((one) => one.disk !== disk) })
}

function recordFinding(tx: Transaction, change: ReplicaChange): void {
  const { findings } = tx.counters
  tx.put(keys.finding(findings % findingSlots), findingRecord, {
    chunk: change.chunk,
    disk: change.disk,
    foundMs: tx.nowMs,
    finding: change.finding,
    repaired: false,
  })
  tx.count({ findings: findings + 1 })
  tx.effect({ kind: 'corrupt', chunk: change.chunk, disk: change.disk, finding: change.finding })
}

/**
 * Marks this replica's newest open finding as repaired, if it is still in the ring. Called when the corrupt replica is
 * replaced in place, trimmed, or missing.
 */
function markRepaired(tx: Transaction, chunk: ChunkId, disk: DiskNumber): void {
  const { findings } = tx.counters
  for (let i = findings - 1; i >= 0 && i >= findings - findingSlots; i--) {
    const key = keys.finding(i % findingSlots)
    const finding = tx.get(key, findingRecord)
    if (finding === undefined || finding.chunk !== chunk || finding.disk !== disk || finding.repaired) continue
    tx.put(key, findingRecord, { ...finding, repaired: true })
    return
  }
}

/** Marks a surplus replica for deletion. Refused unless the proof lists enough other verified replicas. */
export function trim(tx: Transaction, body: Extract<Command, { kind: 'trim' }>): void {
  const name = `chunk ${formatChunkId(body.chunk)}`
  const chunk = getChunk(tx, body.chunk)
  if (chunk === undefined) refuse('NOT_FOUND', `${name} does not exist: nothing to trim`)
  const replica = chunk.replicas.find((one) => one.disk === body.disk)
  if (replica === undefined) refuse('NOT_FOUND', `${name} has no replica on disk ${body.disk}: nothing to trim`)
  if (replica.state === 'deleting') return
  const stripe = guardingStripe(tx, chunk)
  if (stripe !== undefined && !mayTrimMember(tx, stripe, body)) {
    refuse('CONDITION_FAILED', `the stripe of ${name} is not proven whole and well spread without disk ${body.disk}`)
  }
  const proven = provenReplicas(tx, chunk, body)
  if (proven < chunk.copies) {
    refuse('CONDITION_FAILED', `${name} has ${proven} proven other copies, ${chunk.copies} are wanted: verify more`)
  }
  putDeleting(tx, body.chunk, chunk, [replica])
}

/** Counts the replicas of the proof that are still valid, without the one that is given up. */
export function provenReplicas(tx: Transaction, chunk: ChunkRecord, body: Omit<MemberTrim, 'chunk'>): number {
  const proven = new Set<DiskNumber>()
  for (const { disk: number, generation } of body.proof) {
    const disk = getDisk(tx, number)
    const holds = chunk.replicas.some((one) => one.disk === number && one.state === 'current')
    const sound = disk?.live === true && disk.reconciled && disk.generation === generation && disk.state !== 'failed'
    if (number !== body.disk && holds && sound) proven.add(number)
  }
  return proven.size
}

/** Marks unreferenced chunks for deletion once their grace period is over. No commit can name them afterwards. */
export function reclaim(tx: Transaction, graceMs: number, chunks: readonly ChunkId[]): void {
  for (const id of chunks) {
    const chunk = getChunk(tx, id)
    if (chunk === undefined || isReferenced(chunk) || isReclaimed(chunk)) continue
    if (chunk.garbageMs + graceMs > tx.nowMs && !isPostdated(chunk.garbageMs, tx.nowMs)) continue
    if (tx.cluster().version < spentIdsVersion && mayBeCommitted(tx, id)) {
      // The writer may still commit the chunk. Requeue it behind those that can be reclaimed now.
      restartGrace(tx, id, chunk)
      continue
    }
    spendId(tx, id)
    putDeleting(tx, id, chunk, chunk.replicas)
  }
}

function restartGrace(tx: Transaction, id: ChunkId, chunk: ChunkRecord): void {
  if (chunk.garbageMs !== tx.nowMs) putChunk(tx, id, { ...chunk, garbageMs: tx.nowMs })
}

export function putDeleting(tx: Transaction, id: ChunkId, chunk: ChunkRecord, chosen: readonly ReplicaRecord[]): void {
  const replicas = chunk.replicas.map((replica): ReplicaRecord => {
    if (replica.state === 'deleting' || !chosen.includes(replica)) return replica
    return { ...replica, state: 'deleting' }
  })
  putChunk(tx, id, { ...chunk, replicas })
  for (const replica of chosen) {
    if (replica.state === 'deleting') continue
    if (replica.state === 'corrupt') markRepaired(tx, id, replica.disk)
    const generation = getDisk(tx, replica.disk)?.generation ?? replica.generation
    tx.effect({ kind: 'deleting', chunk: id, disk: replica.disk, generation })
  }
}

/** The disk deleted these replicas, durably. Ignored under another generation. */
export function deleted(tx: Transaction, number: DiskNumber, generation: number, chunks: readonly ChunkId[]): void {
  const disk = getDisk(tx, number)
  if (disk === undefined || disk.generation !== generation) return
  for (const id of chunks) {
    const chunk = getChunk(tx, id)
    const replica = chunk?.replicas.find((one) => one.disk === number)
    if (chunk !== undefined && replica?.state === 'deleting') dropReplica(tx, id, chunk, number)
  }
}
