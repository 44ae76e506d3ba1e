/** The record of a kept chunk that becomes live again. */

import { grantedCopies } from '../defaults/read.ts'
import { targetOf } from '../replicas/chunks.ts'
import type { ChunkRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'

/** It wants the replicas again that it gave up. Repair makes them. */
export function unmarked(tx: Transaction, chunk: ChunkRecord): ChunkRecord {
  if (chunk.keptMs === undefined) return chunk
  const { liveCopies } = chunk
  const target =
    liveCopies === undefined ? {} : targetOf(Math.max(chunk.copies, grantedCopies(tx, liveCopies)), liveCopies)
  return { ...chunk, ...target, keptMs: undefined, keptBy: undefined, liveCopies: undefined }
}
