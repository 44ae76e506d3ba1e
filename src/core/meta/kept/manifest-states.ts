/** Follows a marked manifest out of the state `kept`. */

import type { Transaction } from '../view.ts'
import { keptChunksVersion, keptKeys, newWalk, walkRecord } from './schema.ts'

/** A manifest may have millions of chunks, so the leader removes their marks in later entries. */
export function awaitUnmarking(tx: Transaction, manifest: string): void {
  if (tx.cluster().version < keptChunksVersion || tx.get(keptKeys.marked(manifest), walkRecord) === undefined) return
  tx.del(keptKeys.marked(manifest))
  tx.put(keptKeys.restored(manifest), walkRecord, newWalk)
  tx.effect({ kind: 'unmarkDue' })
}

/** The manifest enters the trash. Its chunks keep their marks, because they never become live again. */
export function endWalks(tx: Transaction, manifest: string): void {
  if (tx.cluster().version < keptChunksVersion) return
  for (const key of [keptKeys.marked(manifest), keptKeys.restored(manifest)]) {
    if (tx.get(key, walkRecord) !== undefined) tx.del(key)
  }
}
