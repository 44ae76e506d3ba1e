/**
 * The stored bytes over time, for the capacity trend. Samples are taken by the entries that record client traffic, so an
 * idle cluster writes none.
 */

import { keys } from '../schema/keys.ts'
import { growthRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'

const growthVersion = 4
const everyMs = 3_600_000
export const growthKeptMs = 30 * 24 * everyMs

export function noteGrowth(tx: Transaction): void {
  if (tx.cluster().version < growthVersion) return
  const { nowMs } = tx
  // A sample from the future is left from a clock that was corrected.
  const kept = (tx.get(keys.growth(), growthRecord)?.samples ?? []).filter(
    ({ atMs }) => atMs <= nowMs && atMs > nowMs - growthKeptMs,
  )
  const last = kept.at(-1)
  if (last !== undefined && nowMs - last.atMs < everyMs) return
  tx.put(keys.growth(), growthRecord, { samples: [...kept, { atMs: nowMs, bytes: tx.counters.bytes }] })
}
