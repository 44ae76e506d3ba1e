/**
 * The only writer of chunk records, which keeps their secondary indexes consistent.
 *
 * Invariants, after every entry:
 * - Each replica has a disk -> chunk entry that repeats the chunk's replication factor, replicas, stripe and mark of undo.
 * - A referenced or pinned chunk is listed under exactly the repair class of its stored replicas, if any.
 * - An unreferenced chunk with a replica not yet `deleting` has exactly one garbage entry and no repair class.
 * - A chunk with `requested` has exactly one entry in the index of limited chunks.
 * - A chunk that awaits refill has no replica and no repair class, and is counted in the refill totals.
 * - A chunk without references and replicas is removed.
 * Stored replicas are those in state `current`, whatever their disks' health: nothing here changes when a node dies.
 */

import { assert } from '../../../base/assert.ts'
import { decode, encode } from '../../../base/schema.ts'
import { limits, majority } from '../../../model/limits.ts'
import { type ChunkId, type DiskNumber, formatChunkId } from '../../../model/ids.ts'
import { repairClasses } from '../../../model/states.ts'
import { keys } from '../schema/keys.ts'
import {
  type ChunkRecord,
  chunkRecord,
  diskChunkRecord,
  rawChunkRecord,
  type ReplicaRecord,
  shortRecord,
} from '../schema/records.ts'
import { expectLost, refuse, totalLeft } from '../refuse.ts'
import { noValue, type Transaction } from '../view.ts'
import { limitedKey } from '../defaults/schema.ts'
import { updateSpareIndex } from '../kept/spares.ts'
import { chunkChanged } from '../summaries/build.ts'
import { refillTotalsKey, refillTotalsRecord } from '../refill/schema.ts'

const lastCopy = repairClasses.indexOf('last-copy')
const atRisk = repairClasses.indexOf('at-risk')
const degraded = repairClasses.indexOf('degraded')
const surplus = repairClasses.indexOf('surplus')

/** Replicas in state `current`. */
export function storedCopies(replicas: readonly ReplicaRecord[]): number {
  return replicas.reduce((count, replica) => count + (replica.state === 'current' ? 1 : 0), 0)
}

/**
 * A chunk's position in `repairClasses`, by its stored replicas; undefined if it needs no work. A corrupt replica of a
 * fully replicated chunk counts as surplus, so that the quarantined bytes get trimmed.
 */
export function storedRepairClass(
  chunk: Pick<ChunkRecord, 'copies' | 'replicas' | 'awaitsRefill'>,
): number | undefined {
  if (chunk.awaitsRefill === true) return undefined
  const copies = storedCopies(chunk.replicas)
  if (copies < chunk.copies) {
    if (copies <= 1) return lastCopy
    return copies < majority(chunk.copies) ? atRisk : degraded
  }
  const extra = copies > chunk.copies || chunk.replicas.some((replica) => replica.state === 'corrupt')
  return extra ? surplus : undefined
}

/** True while an object, an upload or a pin references the chunk. */
export function isReferenced(chunk: Pick<ChunkRecord, 'references' | 'pinned'>): boolean {
  return chunk.references > 0 || chunk.pinned
}

/** True once all replicas of an unreferenced chunk are marked for deletion. This is irreversible. */
export function isReclaimed(chunk: ChunkRecord): boolean {
  return !isReferenced(chunk) && chunk.replicas.every((replica) => replica.state === 'deleting')
}

/** The fields of a chunk that gets `copies` replicas now, and `requested` once the replica limit allows it. */
export function targetOf(copies: number, requested: number): Pick<ChunkRecord, 'copies' | 'requested'> {
  return { copies, requested: requested > copies ? requested : undefined }
}

export function getChunk(tx: Transaction, id: ChunkId): ChunkRecord | undefined {
  return tx.get(keys.chunk(id), chunkRecord)
}

/**
 * Stores a chunk record and updates its indexes, or removes a chunk without references and replicas. `sinceMs` starts
 * an unreferenced chunk's grace period. `before` is the currently stored record.
 */
export function putChunk(
  tx: Transaction,
  id: ChunkId,
  next: ChunkRecord,
  sinceMs: number = tx.nowMs,
  before: ChunkRecord | undefined = getChunk(tx, id),
): void {
  const replicas = tidyReplicas(next)
  if (replicas.length > limits.replicasMax) {
    assert(false, `chunk ${formatChunkId(id)} lists at most ${limits.replicasMax} replicas`)
  }
  const referenced = isReferenced(next)
  if (!referenced && replicas.length === 0) {
    forgetChunk(tx, id, before)
    return
  }
  const waiting = !referenced && replicas.some((replica) => replica.state !== 'deleting')
  const after: ChunkRecord = {
    ...next,
    replicas,
    garbageMs: referenced ? 0 : next.garbageMs === 0 ? sinceMs : next.garbageMs,
    ...(next.awaitsRefill === true && replicas.length > 0 && { awaitsRefill: undefined }),
  }
  tx.put(keys.chunk(id), chunkRecord, after)
  if (before === undefined) tx.count({ chunks: tx.counters.chunks + 1 })
  updateDiskIndex(tx, id, before, after)
  updateRepairIndex(tx, id, before, after)
  updateLimitedIndex(tx, id, before, after)
  updateSpareIndex(tx, id, before, after)
  updateGarbageIndex(tx, id, before, waiting ? after.garbageMs : undefined)
  if (before?.awaitsRefill === true && after.awaitsRefill !== true) endRefill(tx, before)
  chunkChanged(tx, id, before, after)
  tx.effect({ kind: 'chunk', chunk: id, created: before === undefined ? after : undefined })
  if (waiting && after.garbageMs !== before?.garbageMs)
    tx.effect({ kind: 'garbage', chunk: id, sinceMs: after.garbageMs })
}

/** Drops `missing` entries once the chunk is fully replicated or unreferenced. They only serve to report losses. */
function tidyReplicas(chunk: ChunkRecord): readonly ReplicaRecord[] {
  const enough = storedCopies(chunk.replicas) >= chunk.copies || !isReferenced(chunk)
  return enough ? chunk.replicas.filter((replica) => replica.state !== 'missing') : chunk.replicas
}

function forgetChunk(tx: Transaction, id: ChunkId, before: ChunkRecord | undefined): void {
  if (before === undefined) return
  tx.del(keys.chunk(id))
  tx.count({ chunks: totalLeft(tx, tx.counters.chunks - 1, 'chunks') })
  updateDiskIndex(tx, id, before, undefined)
  updateRepairIndex(tx, id, before, undefined)
  updateLimitedIndex(tx, id, before, undefined)
  updateSpareIndex(tx, id, before, undefined)
  updateGarbageIndex(tx, id, before, undefined)
  if (before.awaitsRefill === true) endRefill(tx, before)
  chunkChanged(tx, id, before, undefined)
  tx.effect({ kind: 'chunk', chunk: id })
}

function endRefill(tx: Transaction, { length }: ChunkRecord): void {
  const { chunks = 0, bytes = 0, totalBytes = 0 } = tx.get(refillTotalsKey, refillTotalsRecord) ?? {}
  if (chunks <= 1) tx.del(refillTotalsKey)
  else
    tx.put(refillTotalsKey, refillTotalsRecord, { chunks: chunks - 1, bytes: Math.max(1, bytes - length), totalBytes })
}

export function abandonRefill(tx: Transaction, ids: readonly ChunkId[]): void {
  for (const id of ids) {
    const chunk = getChunk(tx, id)
    if (chunk?.awaitsRefill === true) putChunk(tx, id, { ...chunk, awaitsRefill: undefined })
  }
}

function updateDiskIndex(
  tx: Transaction,
  id: ChunkId,
  before: ChunkRecord | undefined,
  after: ChunkRecord | undefined,
): void {
  for (const { disk } of before?.replicas ?? []) {
    if (after?.replicas.some((kept) => kept.disk === disk) !== true) tx.del(keys.diskChunk(disk, id))
  }
  if (after === undefined) return
  const { copies, replicas, stripe, keptMs } = after
  const isAlike = before?.copies === copies && before.stripe === stripe && before.keptMs === keptMs
  if (isAlike && sameReplicas(before.replicas, replicas)) return
  const entry = { copies, replicas, stripe, keptMs }
  for (const { disk } of replicas) tx.put(keys.diskChunk(disk, id), diskChunkRecord, entry)
}

/** Derives the disk -> chunk index entries from an encoded chunk record. */
export function diskIndexEntriesOf(id: ChunkId, stored: Uint8Array): { key: Uint8Array; value: Uint8Array }[] {
  const { copies, replicas, stripe, keptMs } = decode(rawChunkRecord, stored)
  const value = encode(diskChunkRecord, { copies, replicas, stripe, keptMs })
  return replicas.map(({ disk }) => ({ key: keys.diskChunk(disk, id), value }))
}

function sameReplicas(a: readonly ReplicaRecord[], b: readonly ReplicaRecord[]): boolean {
  return (
    a.length === b.length &&
    a.every((one, i) => {
      const other = b[i]
      return one.disk === other?.disk && one.generation === other.generation && one.state === other.state
    })
  )
}

/** Updates the repair-class index. The time since which the chunk is under-replicated survives a class change. */
function updateRepairIndex(
  tx: Transaction,
  id: ChunkId,
  before: ChunkRecord | undefined,
  after: ChunkRecord | undefined,
): void {
  const from = before !== undefined && isReferenced(before) ? storedRepairClass(before) : undefined
  const to = after !== undefined && isReferenced(after) ? storedRepairClass(after) : undefined
  if (from === to) return
  const since = from === undefined || from === surplus ? undefined : tx.get(keys.short(from, id), shortRecord)?.sinceMs
  if (from !== undefined) tx.del(keys.short(from, id))
  if (to === undefined) return
  tx.put(keys.short(to, id), shortRecord, { sinceMs: to === surplus ? tx.nowMs : (since ?? tx.nowMs) })
}

function updateLimitedIndex(
  tx: Transaction,
  id: ChunkId,
  before: ChunkRecord | undefined,
  after: ChunkRecord | undefined,
): void {
  const from = before?.requested === undefined ? undefined : before.copies
  const to = after?.requested === undefined ? undefined : after.copies
  if (from === to) return
  if (from !== undefined) tx.del(limitedKey(from, id))
  if (to !== undefined) tx.put(limitedKey(to, id), noValue, true)
}

/** Moves the garbage entry to `sinceMs`, or removes it. */
function updateGarbageIndex(
  tx: Transaction,
  id: ChunkId,
  before: ChunkRecord | undefined,
  sinceMs: number | undefined,
): void {
  const had = before !== undefined && before.garbageMs !== 0 && !isReclaimed(before)
  if (had && before.garbageMs !== sinceMs) tx.del(keys.garbage(before.garbageMs, id))
  if (sinceMs !== undefined && (!had || before.garbageMs !== sinceMs)) tx.put(keys.garbage(sinceMs, id), noValue, true)
}

/** Drops one reference; the grace of a chunk that lost its last one runs from `sinceMs`. */
export function dropReference(tx: Transaction, id: ChunkId, sinceMs: number): void {
  const chunk = getChunk(tx, id)
  if (chunk === undefined || chunk.references === 0) {
    expectLost(tx, `chunk ${formatChunkId(id)} of a manifest is referenced`)
    return
  }
  putChunk(tx, id, { ...chunk, references: chunk.references - 1 }, sinceMs)
}

/** Drops the pin of `chunk put`. */
export function unpinChunk(tx: Transaction, id: ChunkId): void {
  const chunk = getChunk(tx, id)
  if (chunk === undefined || !isReferenced(chunk)) {
    refuse('NOT_FOUND', `chunk ${formatChunkId(id)} does not exist: check the id`)
  }
  if (chunk.references > 0) {
    refuse('CONDITION_FAILED', `chunk ${formatChunkId(id)} is part of an object: remove the object instead`)
  }
  putChunk(tx, id, { ...chunk, pinned: false })
}

/** Makes room for one more replica by dropping a `missing` entry, or else one on a dead disk. Undefined if neither. */
export function withFreeSlot(
  replicas: readonly ReplicaRecord[],
  isLive: (disk: DiskNumber) => boolean,
): readonly ReplicaRecord[] | undefined {
  if (replicas.length < limits.replicasMax) return replicas
  const gone =
    replicas.find((replica) => replica.state === 'missing') ??
    replicas.find((replica) => replica.state !== 'deleting' && !isLive(replica.disk))
  return gone === undefined ? undefined : replicas.filter((replica) => replica !== gone)
}
