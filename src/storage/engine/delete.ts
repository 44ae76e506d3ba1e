/** Deletes one batch of chunks, with their quarantined bytes. */

import { freedBy } from '../../core/chunk/index-record.ts'
import { asStoreError } from '../../model/errors.ts'
import { type ChunkId, formatChunkId } from '../../model/ids.ts'
import type { OpenDisk } from './parts.ts'
import { isUnreadable } from './recovery/read-errors.ts'
import type { Replicas } from './replicas.ts'
import { placeUnknown } from './scrub/damaged-records.ts'

/** Returns the ids whose index entries are unreadable, so that one bad sector does not block the other deletes. */
export function deleteChunks(disk: OpenDisk, replicas: Replicas, ids: readonly ChunkId[]): Promise<ChunkId[]> {
  return disk.locks.run(ids, async () => {
    const { index, log } = disk.parts
    const appends: Promise<unknown>[] = []
    const kept: ChunkId[] = []
    let reason = ''
    const keep = (id: ChunkId, error: unknown): void => {
      if (!isUnreadable(error)) throw error
      kept.push(id)
      reason = asStoreError(error, 'delete').message
    }
    try {
      for await (const [id, known] of index.getAll(ids, keep)) {
        const frees = await index.quarantinesOf(id).catch((error: unknown) => keep(id, error))
        if (frees === undefined) continue
        if (known.kind === 'none' && frees.length === 0) continue
        if (known.kind === 'held') frees.push(freedBy(known.record.location, true))
        if (known.kind === 'damaged') {
          frees.push(placeUnknown)
          replicas.damaged.forget(id)
        }
        const append = log.append({ record: { kind: 'delete', id, frees } })
        append.catch(() => undefined)
        appends.push(append)
      }
    } finally {
      // Keep the locks until all appends settle, even after a failure. Otherwise the next holder could free the same
      // location twice, and with it an extent that has live chunks.
      await Promise.allSettled(appends)
    }
    await Promise.all(appends)
    const [first] = kept
    if (first !== undefined) {
      const fields = { disk: disk.path, chunks: kept.length, first: formatChunkId(first), reason }
      disk.deps.log.warn('chunks could not be deleted', fields)
    }
    return kept
  })
}
