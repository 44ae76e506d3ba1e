/** Gives up spare replicas of kept chunks (docs/RULES.md, undo rule 10). */

import type { DiskNumber } from '../../../model/ids.ts'
import { getManifest } from '../objects/manifests.ts'
import { demand, refuse } from '../refuse.ts'
import { getChunk } from '../replicas/chunks.ts'
import { getDisk } from '../replicas/nodes.ts'
import { provenReplicas, putDeleting } from '../replicas/replicas.ts'
import type { Command } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { keptBatchMax } from './schema.ts'

function mayReturn(tx: Transaction, number: DiskNumber): boolean {
  const disk = getDisk(tx, number)
  return disk?.removed === false && disk.state !== 'failed'
}

/** Skips a chunk that has become live, or of which no other replica is proven. */
export function trimKept(tx: Transaction, { replicas }: Extract<Command, { kind: 'trimKept' }>): void {
  demand(replicas.length <= keptBatchMax, `too many replicas at once: name at most ${keptBatchMax}`)
  if (tx.cluster().deletesHeld) refuse('CONDITION_FAILED', 'deletes are held: undo keeps everything until they resume')
  for (const one of replicas) {
    const chunk = getChunk(tx, one.chunk)
    const replica = chunk?.replicas.find(({ disk, state }) => disk === one.disk && state === 'current')
    if (chunk?.keptBy === undefined || chunk.stripe !== undefined || replica === undefined) continue
    // The marks outlast a restore by a few entries.
    if (getManifest(tx, chunk.keptBy)?.state !== 'kept') continue
    if (provenReplicas(tx, chunk, one) === 0) continue
    // A replica on a machine that is only restarting stays wanted, or it would be trimmed as surplus at its return.
    const staying = chunk.replicas.filter(
      (other) => other !== replica && other.state === 'current' && mayReturn(tx, other.disk),
    )
    const copies = Math.min(chunk.copies, staying.length)
    // Without `requested`, the growth of the replica limit leaves the chunk alone.
    const liveCopies = chunk.liveCopies ?? chunk.requested ?? chunk.copies
    putDeleting(tx, one.chunk, { ...chunk, copies, requested: undefined, liveCopies }, [replica])
  }
}
