/**
 * The queue of versions that wait for erasure coding, since cluster version 5 (docs/formats/meta-state.md).
 *
 * | prefix | key | value |
 * | --- | --- | --- |
 * | `%b` | bucket u32 | the totals of the bucket's queue, and the cursor of its first walk |
 * | `%q` | bucket u32, parked u8, time u64, sequence u64, key | a queued version |
 */

import { concatBytes, getU32, putU32, putU64, utf8 } from '../../../base/bytes.ts'
import { bool, bytes, list, oneOf, struct, text, type TypeOf, uint } from '../../../base/schema.ts'
import { hexId } from '../schema/records.ts'

export const conversionQueueVersion = 5
/** The versions that one command may name. */
export const conversionBatchMax = 256

/** Where a walk over a bucket continues. `from` is a key within that range. */
const walkCursor = struct({ range: oneOf(['current', 'history', 'end']), from: bytes })
export type WalkCursor = TypeOf<typeof walkCursor>
export const walkStart: WalkCursor = { range: 'current', from: new Uint8Array(0) }

/** Exists from `openConversion` until the bucket has neither a policy nor a queued version. */
export const conversionRecord = struct({
  hasPolicy: bool,
  /** The index of the entry that began the walk. What the leader decided before it no longer holds. */
  epoch: uint,
  cursor: walkCursor,
  /** The versions before the cursor. */
  walked: uint,
  /** The versions that are not parked, and their size. */
  objects: uint,
  bytes: uint,
  /** Versions that wait for something other than their age, such as the removal of a copy. */
  parked: uint,
})
export type ConversionRecord = TypeOf<typeof conversionRecord>

export const queuedVersion = struct({
  key: text,
  versionId: text,
  modifiedMs: uint,
  sequence: uint,
  manifest: hexId,
  size: uint,
})
export type QueuedVersion = TypeOf<typeof queuedVersion>

function keyOf(letter: string, bucket: number, moreBytes: number): Uint8Array {
  const key = new Uint8Array(6 + moreBytes)
  key.set(utf8(`%${letter}`))
  putU32(key, 2, bucket)
  return key
}

export const conversionKeys = {
  bucket: (bucket: number): Uint8Array => keyOf('b', bucket, 0),
  bucketOf: (key: Uint8Array): number => getU32(key, 2),
  bucketsEnd: (): Uint8Array => utf8('%c'),
  /** Oldest first, which is the order in which versions become due. */
  version: (bucket: number, isParked: boolean, version: QueuedVersion): Uint8Array => {
    const head = keyOf('q', bucket, 17)
    head[6] = Number(isParked)
    putU64(head, 7, version.modifiedMs)
    putU64(head, 15, version.sequence)
    return concatBytes([head, utf8(version.key)])
  },
  versions: (bucket: number, isParked: boolean): { gte: Uint8Array; lt: Uint8Array } => ({
    gte: keyOf('q', bucket, 1).fill(Number(isParked), 6),
    lt: keyOf('q', bucket, 1).fill(Number(isParked) + 1, 6),
  }),
} as const

const ofBucket = { nowMs: uint, bucket: uint }

export const conversionCommands = {
  /** From this entry on, the new versions of a bucket with a policy are queued. */
  openConversion: { tag: 710, body: struct(ofBucket) },
  /** Queues the versions that the walk has found, and moves its cursor. `walked` is the new total. */
  advanceConversion: {
    tag: 711,
    body: struct({
      ...ofBucket,
      epoch: uint,
      cursor: walkCursor,
      walked: uint,
      found: list(struct({ key: text, versionId: text })),
    }),
  },
  /** Takes versions off the queue, or parks them. */
  settleConversion: {
    tag: 712,
    body: struct({ ...ofBucket, epoch: uint, done: list(queuedVersion), parked: list(queuedVersion) }),
  },
}
