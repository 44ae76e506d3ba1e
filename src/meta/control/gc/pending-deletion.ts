/**
 * Rechecks replicas in `deleting` before each delete command. They were surplus when marked, but the others may have
 * been lost since, so one may now be the last intact replica.
 *
 * Such a replica is kept until there are enough others, and can be a repair source (repair/salvage.ts). It never
 * becomes valid again, because an earlier delete command may still be in flight. pending-members.ts judges the
 * members of stripes.
 */

import { isReferenced } from '../../../core/meta/replicas/chunks.ts'
import type { ChunkRecord } from '../../../core/meta/schema/records.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { type Kept, proveKept, provenOf } from '../verify/replica-verifier.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { type PendingMember, type PendingMemberParts, PendingMembers } from './pending-members.ts'

interface PendingDeletionParts extends PendingMemberParts {
  readonly members: PendingMembers
}

export interface PendingDeletion {
  readonly chunk: ChunkId
  readonly record: ChunkRecord
}

/** A chunk with enough other replicas, provided that they pass verification. */
interface Unverified extends Kept {
  readonly enough: number
}

/** Returns the check that the delete queues of all disks share. */
export function deletionCheck(
  context: LeaderContext,
  parts: PendingMemberParts,
): (disk: DiskNumber, marked: readonly PendingDeletion[]) => Promise<Set<ChunkId>> {
  const all = { ...parts, members: new PendingMembers(context, parts) }
  return (disk, marked) => safeToDelete(context, all, disk, marked)
}

/** The chunks whose replica on the disk is safe to delete now. */
async function safeToDelete(
  context: LeaderContext,
  parts: PendingDeletionParts,
  disk: DiskNumber,
  marked: readonly PendingDeletion[],
): Promise<Set<ChunkId>> {
  const go = new Set<ChunkId>()
  const needed: ChunkId[] = []
  const unverified: Unverified[] = []
  const members: PendingMember[] = []
  for (const { chunk, record } of marked) {
    const keepers = keepersOf(parts, record)
    // Without another target, one replica is enough: this disk may have to take the next.
    // So it is for a kept chunk, whose space is needed now.
    const enough = record.keptMs !== undefined || parts.hasNoTarget(chunk) ? 1 : record.copies
    // A member that wants several replicas again is judged by those, as long as it has one.
    const stripe = record.copies === 1 || keepers.length === 0 ? record.stripe : undefined
    if (!isReferenced(record)) go.add(chunk)
    else if (stripe !== undefined) members.push({ chunk, stripe })
    else if (keepers.length < enough) needed.push(chunk)
    else if (parts.takeProof(disk, chunk)) go.add(chunk)
    else unverified.push({ chunk, keepers, enough })
  }
  if (unverified.length > 0) {
    const proofs = await proveKept(context, parts.verifier, unverified)
    for (const one of unverified) if (provenOf(one, proofs).length >= one.enough) go.add(one.chunk)
  }
  if (members.length > 0) {
    const checked = await parts.members.check(disk, members)
    for (const chunk of checked.go) go.add(chunk)
    needed.push(...checked.needed)
  }
  if (needed.length > 0) {
    // An earlier command may already have deleted the replica. Its entry would otherwise stay forever.
    const { missing, quarantined } = await parts.verifier.missing(disk, needed)
    // No entry records that a `deleting` replica is corrupt, so its chunk would never count as lost.
    if (quarantined.length > 0 && !parts.topology.disksWithCorruption.has(disk)) {
      parts.topology.disksWithCorruption.add(disk)
      for (const chunk of needed) parts.recheck?.(chunk)
    }
    // A quarantined one is kept for its intact blocks, unless the whole chunk waits for its place.
    for (const chunk of missing) if (!quarantined.includes(chunk) || parts.blocksRefill?.(chunk)) go.add(chunk)
  }
  return go
}

/** Healthy, attached disks with a valid replica. */
function keepersOf({ topology, sessions }: PendingDeletionParts, { replicas }: ChunkRecord): DiskNumber[] {
  const isThere = (disk: DiskNumber): boolean =>
    topology.disks.get(disk)?.healthy === true && sessions.ofDisk(disk) !== undefined
  return topology.counted(replicas).flatMap(({ disk }) => (isThere(disk) ? [disk] : []))
}
