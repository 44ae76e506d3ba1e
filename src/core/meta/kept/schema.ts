/**
 * The records and commands that tell kept chunks from live ones. All exist from cluster version 7.
 *
 * | key | value |
 * | --- | --- |
 * | `~p`, manifest | how far the chunks of this kept manifest are marked |
 * | `~u`, manifest | how far the marks of this restored manifest are removed |
 * | `~s`, disk u32, rank u8, `keptMs` u64, chunk u64 | - : the disk has a spare replica of the kept chunk |
 */

import { allocateBytes, getU64, putU32, putU64, toHex, utf8 } from '../../../base/bytes.ts'
import { bool, list, struct, type TypeOf, uint } from '../../../base/schema.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { keys } from '../schema/keys.ts'
import { hexId } from '../schema/records.ts'

export const keptChunksVersion = 7

/** The order in which spare replicas go: those of chunks with three or more, and then those of chunks with two. */
export const spareRanks = [0, 1] as const
export type SpareRank = (typeof spareRanks)[number]

export interface SpareReplica {
  readonly disk: DiskNumber
  readonly rank: SpareRank
  readonly keptMs: number
  readonly chunk: ChunkId
}

function prefixed(prefix: string, length: number): Uint8Array {
  const key = allocateBytes(2 + length)
  key.set(utf8(prefix))
  return key
}

function ofManifest(prefix: string, manifest: string): Uint8Array {
  const id = keys.manifest(manifest).subarray(1)
  const key = prefixed(prefix, id.length)
  key.set(id, 2)
  return key
}

export const keptKeys = {
  marked: (manifest: string): Uint8Array => ofManifest('~p', manifest),
  restored: (manifest: string): Uint8Array => ofManifest('~u', manifest),
  allRestored: (): { gte: Uint8Array; lt: Uint8Array } => ({ gte: utf8('~u'), lt: utf8('~v') }),
  spare: ({ disk, rank, keptMs, chunk }: SpareReplica): Uint8Array => {
    const key = prefixed('~s', 21)
    putU32(key, 2, disk)
    key[6] = rank
    putU64(key, 7, keptMs)
    putU64(key, 15, chunk)
    return key
  },
} as const

export const keptKeyParts = {
  manifest: (key: Uint8Array): string => toHex(key.subarray(2)),
  spare: (key: Uint8Array): Pick<SpareReplica, 'keptMs' | 'chunk'> => ({
    keptMs: getU64(key, 7),
    chunk: getU64(key, 15),
  }),
} as const

/** The next page of a walk over a manifest. `group` and `part` are positions in its part table, if it has one. */
export const walkRecord = struct({ group: uint, part: uint, page: uint, isDone: bool })
export type Walk = TypeOf<typeof walkRecord>
export const newWalk: Walk = { group: 0, part: 0, page: 0, isDone: false }

/** A command starts no further page after this many chunks. */
export const keptBatchMax = 256

const trimmed = struct({ chunk: uint, disk: uint, proof: list(struct({ disk: uint, generation: uint })) })

export const keptCommands = {
  /** Marks the chunks of the bucket's next kept versions. */
  markKept: { tag: 1500, body: struct({ nowMs: uint, bucket: uint }) },
  /** Removes the next marks of these restored manifests. */
  unmarkRestored: { tag: 1501, body: struct({ nowMs: uint, manifests: list(hexId) }) },
  /** Gives up one replica of each kept chunk. The chunk then wants only those that it has left. */
  trimKept: { tag: 1502, body: struct({ nowMs: uint, replicas: list(trimmed) }) },
}
