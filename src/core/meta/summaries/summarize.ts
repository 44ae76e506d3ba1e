/** Updates every summary for one change of a chunk record. */

import type { ChunkId } from '../../../model/ids.ts'
import { noValue } from '../view.ts'
import { digestReplicas } from './digests.ts'
import { addToCount, placementKey, placementOf, type SummarizedChunk } from './placements.ts'
import { pendingKey, type SummaryStore } from './schema.ts'
import { summarizeStripe } from './stripe-counts.ts'

type Version = SummarizedChunk | undefined

/** `before` is undefined for a chunk that was not counted. For a member of a stripe, `store` must hold `after`. */
export function summarizeChunk(store: SummaryStore, id: ChunkId, before: Version, after: Version): void {
  if (countChunk(store, id, before, after) && after?.stripe !== undefined) summarizeStripe(store, after.stripe)
  digestReplicas(store, id, before?.replicas, after?.replicas)
}

/** Updates the counts and the indexes of replicas. Returns true if the chunk's placement has changed. */
export function countChunk(store: SummaryStore, id: ChunkId, before: Version, after: Version): boolean {
  if (before !== undefined) countOthers(store, id, before, after, -1)
  if (after !== undefined) countOthers(store, id, after, before, 1)
  const from = before && placementOf(before)
  const to = after && placementOf(after)
  const isAlike = from?.use === to?.use && from?.copies === to?.copies && before?.length === after?.length
  if (isAlike && from?.disks.join() === to?.disks.join()) return false
  if (before && from) addToCount(store, placementKey(from), -1, id, before.length)
  if (after && to) addToCount(store, placementKey(to), 1, id, after.length)
  return true
}

/** Adds or subtracts the replicas of `chunk` that are not `current`, unless `other` has them too. */
function countOthers(store: SummaryStore, id: ChunkId, chunk: SummarizedChunk, other: Version, sign: 1 | -1): void {
  for (const { disk, state } of chunk.replicas) {
    if (state === 'current') continue
    if (other?.length === chunk.length && other.replicas.some((one) => one.disk === disk && one.state === state))
      continue
    addToCount(store, placementKey({ kind: 'replicas', disk, state }), sign, id, chunk.length)
    if (state !== 'copying' && state !== 'deleting') continue
    if (sign > 0) store.put(pendingKey(state, disk, id), noValue, true)
    else store.del(pendingKey(state, disk, id))
  }
}
