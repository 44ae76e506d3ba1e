/** Keeps the index of the spare replicas of kept chunks. A member of a stripe has none. */

import { equalBytes } from '../../../base/bytes.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { ChunkRecord } from '../schema/records.ts'
import { currentDisks } from '../summaries/placements.ts'
import { noValue, type Transaction } from '../view.ts'
import { keptKeys } from './schema.ts'

export function spareKeysOf(chunk: ChunkId, record: ChunkRecord | undefined): Uint8Array[] {
  if (record?.keptMs === undefined || record.stripe !== undefined || record.references === 0) return []
  const { keptMs } = record
  const disks = currentDisks(record)
  const replicas = Math.min(record.copies, disks.length)
  return replicas < 2 ? [] : disks.map((disk) => keptKeys.spare({ disk, rank: replicas > 2 ? 0 : 1, keptMs, chunk }))
}

export function updateSpareIndex(
  tx: Transaction,
  id: ChunkId,
  before: ChunkRecord | undefined,
  after: ChunkRecord | undefined,
): void {
  if (before?.keptMs === undefined && after?.keptMs === undefined) return
  const [from, to] = [spareKeysOf(id, before), spareKeysOf(id, after)]
  for (const key of from) if (!to.some((one) => equalBytes(one, key))) tx.del(key)
  const added = to.filter((key) => !from.some((one) => equalBytes(one, key)))
  for (const key of added) tx.put(key, noValue, true)
  if (added.length > 0) tx.effect({ kind: 'spares', keptMs: after?.keptMs ?? 0 })
}
