/**
 * Rechecks replicas in `deleting` before each delete command. They were surplus when marked, but the others may have
 * been lost since, so one may now be the last intact replica.
 *
 * Such a replica is kept until there are enough others, and can be a repair source (repair/salvage.ts). It never
 * becomes valid again, because an earlier delete command may still be in flight.
 */

import { isHeld } from '../../../core/meta/replicas/chunks.ts'
import type { ChunkRecord } from '../../../core/meta/schema/records.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { type Evidence, type Kept, proveKept, provenOf } from '../verify/replica-verifier.ts'
import type { Sessions } from '../nodes/sessions.ts'
import type { Term } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'

export interface GivenUpParts {
  readonly topology: Topology
  readonly sessions: Sessions
  readonly evidence: Pick<Evidence, 'missing' | 'examine'>
  /** True, once, if the trim that marked this replica has just verified the others. */
  takeProof(disk: DiskNumber, chunk: ChunkId): boolean
  /** True when the chunk needs a replica and no node can take it. */
  isPlaceless(chunk: ChunkId): boolean
}

export interface GivenUp {
  readonly chunk: ChunkId
  readonly record: ChunkRecord
}

/** A chunk with enough other replicas, provided that they pass verification. */
interface Doubted extends Kept {
  readonly enough: number
}

/** The chunks whose replica on the disk is safe to delete now. */
export async function mayGo(
  term: Term,
  parts: GivenUpParts,
  disk: DiskNumber,
  given: readonly GivenUp[],
): Promise<Set<ChunkId>> {
  const go = new Set<ChunkId>()
  const needed: ChunkId[] = []
  const doubted: Doubted[] = []
  for (const { chunk, record } of given) {
    const keepers = keepersOf(parts, record)
    // Without another target, one replica is enough: this disk may have to take the next.
    const enough = parts.isPlaceless(chunk) ? 1 : record.copies
    if (!isHeld(record)) go.add(chunk)
    else if (keepers.length < enough) needed.push(chunk)
    else if (parts.takeProof(disk, chunk)) go.add(chunk)
    else doubted.push({ chunk, keepers, enough })
  }
  if (doubted.length > 0) {
    const proofs = await proveKept(term, parts.evidence, doubted)
    for (const one of doubted) if (provenOf(one, proofs).length >= one.enough) go.add(one.chunk)
  }
  if (needed.length > 0) {
    // An earlier command may already have deleted the replica. Its entry would otherwise stay forever.
    const { missing, quarantined } = await parts.evidence.missing(disk, needed)
    for (const chunk of missing) if (!quarantined.includes(chunk)) go.add(chunk)
  }
  return go
}

/** Healthy, attached disks with a valid replica. */
function keepersOf({ topology, sessions }: GivenUpParts, { replicas }: ChunkRecord): DiskNumber[] {
  const isThere = (disk: DiskNumber): boolean =>
    topology.disks.get(disk)?.firm === true && sessions.ofDisk(disk) !== undefined
  return topology.counted(replicas).flatMap(({ disk }) => (isThere(disk) ? [disk] : []))
}
