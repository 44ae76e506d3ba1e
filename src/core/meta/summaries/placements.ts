/** Counts chunks by placement, so that the leader judges all chunks of one placement at once. */

import { bool, decode, encode, list, oneOf, struct, text, type TypeOf, uint, union } from '../../../base/schema.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { ChunkRecord } from '../schema/records.ts'
import { summaryKey, type SummaryStore } from './schema.ts'

/** With more placements than this, counting stops until the next build. */
export const placementsMax = 65_536

const placement = union({
  /** Chunks whose `current` replicas are on exactly these disks, in rising order. */
  chunks: {
    tag: 1,
    body: struct({
      use: oneOf(['replicated', 'member', 'garbage', 'refill', 'kept'] as const),
      copies: uint,
      disks: list(uint),
    }),
  },
  /** The replicas of one disk that are not `current`. */
  replicas: {
    tag: 2,
    body: struct({ disk: uint, state: oneOf(['copying', 'corrupt', 'missing', 'deleting'] as const) }),
  },
  /** Stripes, with the node of each member in sorted order. By disks, hardly two stripes would be alike. */
  stripes: { tag: 3, body: struct({ k: uint, m: uint, byDisk: bool, nodes: list(text) }) },
})
export type Placement = TypeOf<typeof placement>

/** All ids are in [first, last], which only widens. So the chunks that were placed during an outage are found quickly. */
export const countRecord = struct({ count: uint, bytes: uint, first: uint, last: uint })
export type Count = TypeOf<typeof countRecord>

export const placementsKey: Uint8Array = summaryKey('n', 0)
export const placementsRecord = struct({ count: uint, hasOverflowed: bool })

/** The fields of a chunk record that the summaries depend on. */
export type SummarizedChunk = Pick<
  ChunkRecord,
  'length' | 'copies' | 'references' | 'pinned' | 'replicas' | 'stripe' | 'awaitsRefill' | 'keptMs'
>

export function placementKey(value: Placement): Uint8Array {
  const encoded = encode(placement, value)
  const key = summaryKey('p', encoded.length)
  key.set(encoded, 2)
  return key
}

export function placementOfKey(key: Uint8Array): Placement {
  return decode(placement, key.subarray(2))
}

export function currentDisks({ replicas }: Pick<ChunkRecord, 'replicas'>): DiskNumber[] {
  const disks: DiskNumber[] = []
  for (const { disk, state } of replicas) if (state === 'current') disks.push(disk)
  return disks.sort((a, b) => a - b)
}

/** The placement of a chunk's `current` replicas. */
export function placementOf(chunk: SummarizedChunk): Extract<Placement, { kind: 'chunks' }> {
  if (chunk.awaitsRefill === true) return { kind: 'chunks', use: 'refill', copies: chunk.copies, disks: [] }
  const isGarbage = chunk.references === 0 && !chunk.pinned
  return { kind: 'chunks', use: isGarbage ? 'garbage' : useOf(chunk), copies: chunk.copies, disks: currentDisks(chunk) }
}

/** For a referenced chunk. Kept members count with the live ones, like their stripes. */
export function useOf(chunk: {
  readonly stripe?: unknown
  readonly keptMs?: number | undefined
}): 'replicated' | 'member' | 'kept' {
  if (chunk.stripe !== undefined) return 'member'
  return chunk.keptMs === undefined ? 'replicated' : 'kept'
}

/** A count that is too low stops at zero: a wrong summary is for `fsck` to find, and must not stop `apply`. */
export function addToCount(store: SummaryStore, key: Uint8Array, sign: 1 | -1, id: ChunkId, bytes: number): void {
  const before = store.get(key, countRecord)
  if (before === undefined && (sign < 0 || !countPlacement(store, 1))) return
  const count = (before?.count ?? 0) + sign
  if (count <= 0) {
    store.del(key)
    countPlacement(store, -1)
    return
  }
  store.put(key, countRecord, {
    count,
    bytes: Math.max(0, (before?.bytes ?? 0) + sign * bytes),
    first: Math.min(id, before?.first ?? id),
    last: Math.max(id, before?.last ?? id),
  })
}

/** Returns false if there is no room for another placement. */
function countPlacement(store: SummaryStore, sign: 1 | -1): boolean {
  const before = store.get(placementsKey, placementsRecord)
  if (before?.hasOverflowed === true) return false
  const count = Math.max(0, (before?.count ?? 0) + sign)
  store.put(placementsKey, placementsRecord, { count, hasOverflowed: count > placementsMax })
  return count <= placementsMax
}
