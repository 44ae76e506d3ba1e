/**
 * Admits a writer's chunks: decides which acknowledgements are valid and whether they suffice (docs/RULES.md, rules 3
 * and 10).
 *
 * Invariants: an acknowledgement is valid only for a live disk's current generation. Too few for the write concern
 * refuse the whole command with FENCED. Chunk ids must come from the command's open lease. For a known chunk, an
 * acknowledgement only promotes `copying` replicas, because others may have been marked for deletion since.
 */

import { equalBytes } from '../../../base/bytes.ts'
import { copiesNeeded } from '../../../model/disks/counted-replicas.ts'
import { limits } from '../../../model/limits.ts'
import { type CommitId, formatChunkId, type LeaseId } from '../../../model/ids.ts'
import type { WriteConcern } from '../../../model/states.ts'
import { aloneKey, aloneRecord } from '../alone/schema.ts'
import { getChunk, isReclaimed, putChunk, targetOf } from '../replicas/chunks.ts'
import { isSpent } from '../replicas/spent-ids.ts'
import type { CommittedChunk } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import {
  type ChunkRecord,
  type DiskRecord,
  diskRecord,
  type LeaseRecord,
  type ReplicaRecord,
} from '../schema/records.ts'
import { refuse } from '../refuse.ts'
import type { Transaction } from '../view.ts'
import { unmarked } from '../kept/unmarked.ts'
import { grantedCopies } from '../defaults/read.ts'

/** The parameters for admitting a writer's chunks. */
export interface Intake {
  readonly commitId: CommitId
  readonly leaseId: LeaseId
  readonly lease: LeaseRecord
  readonly copies: number
  readonly concern: WriteConcern
  /** True: pin the chunk. False: add a reference. */
  readonly pin: boolean
  /** True: refuse chunks that came with another commit. */
  readonly own: boolean
  /** Cache of live-disk lookups. A page names the same few disks repeatedly. */
  readonly disks: Map<number, DiskRecord | undefined>
}

/** True if this many valid replicas meet the write concern, which is lower while a server writes alone. */
export function meetsConcern(tx: Transaction, counted: number, concern: WriteConcern, copies: number): boolean {
  if (counted >= copiesNeeded(concern, copies)) return true
  return (
    counted >= copiesNeeded(concern, copies, tx.get(aloneKey, aloneRecord)?.find(({ isWriting }) => isWriting)?.acks)
  )
}

/** Stores one committed chunk and returns its number of valid replicas. */
export function takeChunk(tx: Transaction, chunk: CommittedChunk, intake: Intake): number {
  checkChunk(chunk, intake)
  const known = getChunk(tx, chunk.id)
  const record = known === undefined ? newChunk(tx, chunk, intake) : knownChunk(tx, chunk, intake, known)
  const counted = record.replicas.filter((replica) =>
    isValidReplica(liveDisk(tx, intake, replica.disk), replica),
  ).length
  const copies = grantedCopies(tx, intake.copies)
  if (!meetsConcern(tx, counted, intake.concern, copies)) {
    const needed = copiesNeeded(intake.concern, copies)
    refuse(
      'FENCED',
      `chunk ${formatChunkId(chunk.id)} has ${counted} valid acknowledgements, ${intake.concern} needs ${needed}: ` +
        'write it to other disks and commit again',
    )
  }
  putChunk(tx, chunk.id, record, tx.nowMs, known)
  return counted
}

function checkChunk(chunk: CommittedChunk, intake: Intake): void {
  const problem = problemOf(chunk, intake)
  if (problem !== undefined) refuse('INVALID_ARGUMENT', `chunk ${formatChunkId(chunk.id)} ${problem}`)
}

function problemOf({ id, length, acks, copying }: CommittedChunk, intake: Intake): string | undefined {
  if (id < intake.leaseId || id >= intake.lease.end) return 'is outside the lease: use ids of the lease'
  if (length < 1 || length > limits.chunkBytesMax) return 'has a bad length: use 1 to 8,388,608 bytes'
  if (intake.copies < 1 || intake.copies > limits.replicasMax) return `wants ${intake.copies} copies: use 1 to 8`
  if (acks.length + copying.length <= limits.replicasMax) return undefined
  return `names too many disks: use at most ${limits.replicasMax}`
}

/** The disk's record, if it is live. */
function liveDisk(tx: Transaction, intake: Intake, disk: number): DiskRecord | undefined {
  if (intake.disks.has(disk)) return intake.disks.get(disk)
  const record = tx.get(keys.disk(disk), diskRecord)
  const live = record?.live === true ? record : undefined
  intake.disks.set(disk, live)
  return live
}

/** True if a replica is valid: current, on a live disk that has the same generation or was reconciled since. */
export function isValidReplica(disk: DiskRecord | undefined, replica: ReplicaRecord): boolean {
  if (replica.state !== 'current' || disk?.live !== true) return false
  return disk.generation === replica.generation || disk.reconciled
}

function refuseCollected({ id }: CommittedChunk): never {
  refuse('FENCED', `chunk ${formatChunkId(id)} was garbage-collected: write it again under a fresh id`)
}

function newChunk(tx: Transaction, chunk: CommittedChunk, intake: Intake): ChunkRecord {
  if (isSpent(tx, intake.lease, chunk.id)) refuseCollected(chunk)
  const replicas: ReplicaRecord[] = []
  const seen = new Set<number>()
  for (const ack of chunk.acks) {
    if (seen.has(ack.disk) || liveDisk(tx, intake, ack.disk)?.generation !== ack.generation) continue
    seen.add(ack.disk)
    replicas.push({ disk: ack.disk, generation: ack.generation, state: 'current' })
  }
  for (const number of chunk.copying) {
    const disk = liveDisk(tx, intake, number)
    if (seen.has(number) || disk === undefined) continue
    seen.add(number)
    replicas.push({ disk: number, generation: disk.generation, state: 'copying' })
  }
  const copies = grantedCopies(tx, intake.copies)
  return {
    length: chunk.length,
    root: chunk.root,
    copies,
    references: intake.pin ? 0 : 1,
    pinned: intake.pin,
    commitId: intake.commitId,
    committedMs: tx.nowMs,
    garbageMs: 0,
    replicas,
    ...(copies < intake.copies && { requested: intake.copies }),
  }
}

function knownChunk(tx: Transaction, chunk: CommittedChunk, intake: Intake, stored: ChunkRecord): ChunkRecord {
  const known = unmarked(tx, stored)
  if (known.length !== chunk.length || !equalBytes(known.root, chunk.root)) {
    refuse('CONFLICT', `chunk ${formatChunkId(chunk.id)} is known with other content: use a fresh id`)
  }
  if (intake.own && known.commitId !== intake.commitId) {
    refuse('CONFLICT', `chunk ${formatChunkId(chunk.id)} belongs to another commit: use a fresh id`)
  }
  if (isReclaimed(known)) refuseCollected(chunk)
  // A second reference could outlive the other members of the stripe.
  if (known.stripe !== undefined) {
    refuse('FENCED', `chunk ${formatChunkId(chunk.id)} is erasure-coded: write it again under a fresh id`)
  }
  const acked = new Map(chunk.acks.map((ack) => [ack.disk, ack.generation]))
  const replicas = known.replicas.map((replica): ReplicaRecord => {
    const generation = acked.get(replica.disk)
    if (replica.state !== 'copying' || generation === undefined) return replica
    if (liveDisk(tx, intake, replica.disk)?.generation !== generation) return replica
    return { disk: replica.disk, generation, state: 'current' }
  })
  const requested = Math.max(known.requested ?? known.copies, intake.copies)
  return {
    ...known,
    ...targetOf(Math.max(known.copies, grantedCopies(tx, requested)), requested),
    references: known.references + (intake.pin ? 0 : 1),
    pinned: known.pinned || intake.pin,
    replicas,
  }
}
