/**
 * The state and the commands of the summaries of the chunk records. They exist from cluster version 5.
 *
 * | key | value |
 * | --- | --- |
 * | `1#` | the state of the build |
 * | `#a`, chunk u64 | - : the chunk was created ahead of the build's cursor, and is counted already |
 * | `#c` or `#d`, disk u32, chunk u64 | - : the replica is `copying`, or `deleting` |
 * | `#p`, placement | the count of its chunks or stripes (placements.ts) |
 * | `#n` | the number of placements |
 * | `#g`, `#i`, `#s` | see stripe-counts.ts |
 */

import { allocateBytes, putU32, putU64, utf8 } from '../../../base/bytes.ts'
import { bool, bytes, list, oneOf, type Schema, struct, type TypeOf, uint } from '../../../base/schema.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'

export const summariesVersion = 5
/** The most keys or chunks of one command. */
export const summaryStepMax = 1024

/** What a summary needs of the state. A `Transaction` is one. Records are never mutated. */
export interface SummaryStore {
  get<T>(key: Uint8Array, schema: Schema<T>): T | undefined
  put<T>(key: Uint8Array, schema: Schema<T>, value: T): void
  del(key: Uint8Array): void
}

/** Every summary has the prefix `#` or `$`. A build first deletes this range. */
export const summaryRange = { gte: utf8('#'), lt: utf8('%') } as const

export const summariesKey: Uint8Array = utf8('1#')
export const summariesRecord = struct({
  /** The number of this build. It fences the commands of earlier ones. */
  build: uint,
  phase: oneOf(['clearing', 'building', 'ready'] as const),
  /** While building, the chunks with ids in [cursor, end) are not counted yet. */
  cursor: uint,
  end: uint,
  /** The chunks that the build has passed, and those that existed at its start. */
  done: uint,
  total: uint,
})
export type SummariesRecord = TypeOf<typeof summariesRecord>
export const noSummaries: SummariesRecord = { build: 0, phase: 'clearing', cursor: 0, end: 0, done: 0, total: 0 }

/** A key of `#`, the letter, and `length` more bytes. */
export function summaryKey(letter: string, length: number): Uint8Array {
  const key = allocateBytes(2 + length)
  key[0] = 0x23
  key[1] = letter.charCodeAt(0)
  return key
}

export function summaryKeyOf(letter: string, id: number): Uint8Array {
  const key = summaryKey(letter, 8)
  putU64(key, 2, id)
  return key
}

/** The replica states that are indexed by disk. */
export type PendingState = 'copying' | 'deleting'

export function pendingKey(state: PendingState, disk: DiskNumber, chunk: ChunkId): Uint8Array {
  const key = summaryKey(state, 12)
  putU32(key, 2, disk)
  putU64(key, 6, chunk)
  return key
}

/** `apply` cannot list keys, so the leader names them. A repeated or outdated command changes nothing. */
export const summaryCommands = {
  /** Deletes old summaries. The next build number voids the current ones. `isLast` starts the counting. */
  clearSummaries: { tag: 720, body: struct({ nowMs: uint, build: uint, keys: list(bytes), isLast: bool }) },
  /** Counts the chunks in [from, to). Each of `gaps` is the distance from the previous id, or from `from`. */
  buildSummaries: { tag: 721, body: struct({ nowMs: uint, build: uint, from: uint, to: uint, gaps: list(uint) }) },
}
