/**
 * Copies in `deleting` are looked at once more before each order to delete them. They were too many when their entry was written, and the
 * others may have been lost since, while the node was away or busy: then the one that is to go may be the last good one.
 *
 * It stays, and never counts again, until there are enough others; where none counts a new one is made of it (meta/control/repair/salvage.ts). An order
 * that is on its way may still be carried out, which is why nothing is built on such a copy but a further one.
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
  /** True when the other copies were read just now, for the entry that gave this one up; once, for the first order. */
  takeProof(disk: DiskNumber, chunk: ChunkId): boolean
  /** True when a copy of the chunk is wanted and no node there is can take it. */
  isPlaceless(chunk: ChunkId): boolean
}

export interface GivenUp {
  readonly chunk: ChunkId
  readonly record: ChunkRecord
}

/** A chunk whose other copies are enough if they are intact. */
interface Doubted extends Kept {
  readonly enough: number
}

/** Those whose copy on the disk may be deleted now. */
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
    // One is enough where there is no place for more: it may be this disk that has to take the next.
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
    // Where an earlier order was carried out there is nothing to keep, and its entry would stay for ever.
    const { missing, quarantined } = await parts.evidence.missing(disk, needed)
    for (const chunk of missing) if (!quarantined.includes(chunk)) go.add(chunk)
  }
  return go
}

/** Disks with other copies that count and do not seem to be gone soon. */
function keepersOf({ topology, sessions }: GivenUpParts, { replicas }: ChunkRecord): DiskNumber[] {
  const isThere = (disk: DiskNumber): boolean =>
    topology.disks.get(disk)?.firm === true && sessions.ofDisk(disk) !== undefined
  return topology.counted(replicas).flatMap(({ disk }) => (isThere(disk) ? [disk] : []))
}
