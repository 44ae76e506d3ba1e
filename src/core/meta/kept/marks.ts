/**
 * Marks the chunks that only undo keeps, and removes the marks after a restore (docs/RULES.md, undo rule 9).
 *
 * Invariant: a marked chunk has one reference. Its manifest is `kept` or in the trash, or is listed as restored. A kept
 * chunk without a mark is treated as a live one, which is always safe.
 */

import type { ChunkId } from '../../../model/ids.ts'
import { getManifest } from '../objects/manifests.ts'
import { demand } from '../refuse.ts'
import { getChunk, putChunk } from '../replicas/chunks.ts'
import { keys } from '../schema/keys.ts'
import { type ChunkRecord, pageRecord } from '../schema/records.ts'
import { erasureKeys, stripeRecord } from '../stripes/schema.ts'
import { putQueue } from '../undo/queue.ts'
import { entryAt, keptOf, queueOf, unmarkedFrom } from '../undo/read.ts'
import { getGroup, getTable } from '../uploads/table.ts'
import type { Transaction } from '../view.ts'
import { keptBatchMax, keptKeys, newWalk, type Walk, walkRecord } from './schema.ts'
import { unmarked } from './unmarked.ts'

/** The chunks that the command may still visit. */
interface Budget {
  left: number
}

type Change = (chunk: ChunkRecord) => ChunkRecord

function pageOf(tx: Transaction, manifest: string, page: number): ChunkId[] {
  return tx.get(keys.page(manifest, page), pageRecord)?.map(({ id }) => id) ?? []
}

/** The chunks at a position of the walk, and the position after it. */
function stepOf(tx: Transaction, manifest: string, at: Walk): { ids: ChunkId[]; next: Walk } {
  const page = at.page + 1
  const groups = getTable(tx, manifest)?.groups
  if (groups === undefined) {
    const isDone = page >= (getManifest(tx, manifest)?.pages ?? 0)
    return { ids: pageOf(tx, manifest, at.page), next: { ...at, page, isDone } }
  }
  const group = groups[at.group]?.group
  const parts = group === undefined ? [] : getGroup(tx, manifest, group)
  const part = parts[at.part]
  const record = part === undefined || part.chunks === 0 ? undefined : getManifest(tx, part.manifest)
  const ids = part !== undefined && record?.references === 1 ? pageOf(tx, part.manifest, at.page) : []
  if (page < (record?.pages ?? 0)) return { ids, next: { ...at, page } }
  if (at.part + 1 < parts.length) return { ids, next: { ...at, part: at.part + 1, page: 0 } }
  return { ids, next: { ...newWalk, group: at.group + 1, isDone: at.group + 1 >= groups.length } }
}

/** No manifest names a parity chunk, so the parity goes with the first member of its stripe. */
function changeChunk(tx: Transaction, id: ChunkId, change: Change, budget: Budget): void {
  const chunk = getChunk(tx, id)
  if (chunk === undefined) return
  budget.left--
  const changed = change(chunk)
  if (changed !== chunk) putChunk(tx, id, changed, tx.nowMs, chunk)
  const stripe = chunk.stripe === undefined ? undefined : tx.get(erasureKeys.stripe(chunk.stripe), stripeRecord)
  if (stripe?.data[0]?.id === id) for (const parity of stripe.parity) changeChunk(tx, parity, change, budget)
}

/** Takes at least one step, so that each command makes progress. */
function walk(tx: Transaction, manifest: string, from: Walk, change: Change, budget: Budget): Walk {
  let at = from
  do {
    const { ids, next } = stepOf(tx, manifest, at)
    if (ids.length === 0) budget.left--
    for (const id of ids) changeChunk(tx, id, change, budget)
    at = next
  } while (!at.isDone && budget.left > 0)
  return at
}

/** False while the manifest has further pages to mark. */
function markManifest(tx: Transaction, id: string | undefined, budget: Budget): boolean {
  const manifest = id === undefined ? undefined : getManifest(tx, id)
  const before = id === undefined ? undefined : tx.get(keptKeys.marked(id), walkRecord)
  if (id === undefined || manifest?.state !== 'kept' || before?.isDone === true) {
    budget.left--
    return true
  }
  const keptMs = Math.max(1, manifest.trashedMs)
  const mark: Change = (chunk) =>
    chunk.references !== 1 || chunk.pinned || chunk.keptMs === keptMs ? chunk : { ...chunk, keptMs, keptBy: id }
  const after = walk(tx, id, before ?? newWalk, mark, budget)
  // The manifest was deleted again before all its marks were removed.
  if (tx.get(keptKeys.restored(id), walkRecord) !== undefined) tx.del(keptKeys.restored(id))
  tx.put(keptKeys.marked(id), walkRecord, after)
  return after.isDone
}

export function markKept(tx: Transaction, bucket: number): void {
  const queue = queueOf(tx, bucket)
  if (queue === undefined) return
  const budget = { left: keptBatchMax }
  let marked = unmarkedFrom(queue)
  while (marked < queue.end && budget.left > 0) {
    if (markManifest(tx, keptOf(tx, bucket, entryAt(tx, bucket, marked))?.object.manifest, budget)) marked++
  }
  putQueue(tx, bucket, { ...queue, marked })
}

export function unmarkRestored(tx: Transaction, manifests: readonly string[]): void {
  demand(manifests.length <= keptBatchMax, `too many manifests at once: name at most ${keptBatchMax}`)
  const budget = { left: keptBatchMax }
  for (const id of manifests) {
    const before = budget.left > 0 ? tx.get(keptKeys.restored(id), walkRecord) : undefined
    if (before === undefined) continue
    const after = walk(tx, id, before, (chunk) => unmarked(tx, chunk), budget)
    if (after.isDone) tx.del(keptKeys.restored(id))
    else tx.put(keptKeys.restored(id), walkRecord, after)
  }
}
