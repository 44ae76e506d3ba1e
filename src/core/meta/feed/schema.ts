/**
 * The records and commands of change feeds (cluster version 3).
 *
 * | key | value |
 * | --- | --- |
 * | `f`, 0, bucket number u32 | the feed's head |
 * | `f`, 1, bucket number u32, position u64 | one change |
 *
 * Positions have no gaps, so point reads can walk and search a feed. Unlike scans, those need not wait for a flush.
 */

import { allocateBytes, getU32, putU32, putU64 } from '../../../base/bytes.ts'
import { bytes, list, oneOf, type Schema, struct, text, trailing, type TypeOf, uint } from '../../../base/schema.ts'
import { changeCauses, changeKinds, type FeedConfig, updateDetails } from '../../../model/replication/changes.ts'
import { fieldStamps } from '../schema/attributes.ts'

export const feedConfig: Schema<FeedConfig> = struct({ maxAgeMs: uint, maxChanges: uint })

/** Running totals of bytes wrap here, because copies use no space and could overflow them. */
export const totalsModulus: number = 2 ** 52

/** It outlives the feed and its bucket until all changes are removed. `stored` <= `first` <= `end`. */
export const feedHead = struct({
  bucket: text,
  /** The Raft index at which the feed was last switched on. */
  life: uint,
  /** The changes from here to `first` are trimmed and wait for their removal. */
  stored: uint,
  /** The oldest change that can be read. */
  first: uint,
  /** The position of the next change. */
  end: uint,
  /** The running total of the sizes of puts. */
  bytes: uint,
})
export type FeedHead = TypeOf<typeof feedHead>

/** Times and indexes never fall from one position to the next. */
const firstChange = struct({
  key: text,
  kind: oneOf(changeKinds),
  cause: oneOf(changeCauses),
  /** Which version id to show: none, `null`, or that of the sequence. */
  id: oneOf(['none', 'null', 'sequence'] as const),
  index: uint,
  timeMs: uint,
  sequence: uint,
  previous: uint,
  size: uint,
  /** The native etag, if the S3 ETag follows from it. Otherwise empty. A marker has neither. */
  etag: bytes,
  s3Etag: text,
  /** The head's running total before this change. */
  bytesBefore: uint,
})
/** The optional fields exist since cluster version 4. `foreignId` is shown instead of the id of the sequence. */
export const changeRecord = trailing(firstChange, {
  stamps: fieldStamps,
  sourceIp: text,
  foreignId: text,
  /** Since cluster version 7. */
  detail: oneOf(updateDetails),
})
export type ChangeRecord = TypeOf<typeof changeRecord>

/** Ends a command that writes or deletes objects (cluster version 4). A commit has one address for each operation. */
export const fromClients = { sourceIps: list(text) }

export const feedCommands = {
  /** Trims what is due by committed time, and removes a bounded number of trimmed changes. */
  trimFeed: { tag: 122, body: struct({ nowMs: uint, bucket: uint }) },
  /** Only commits its time. No later entry can have an earlier one, whichever leader proposes it. */
  advanceTime: { tag: 123, body: struct({ nowMs: uint }) },
}

const prefix = 'f'.charCodeAt(0)

function keyOf(table: number, bucket: number, more: number): Uint8Array {
  const key = allocateBytes(6 + more)
  key[0] = prefix
  key[1] = table
  putU32(key, 2, bucket)
  return key
}

export const feedKeys = {
  head: (bucket: number): Uint8Array => keyOf(0, bucket, 0),
  heads: (): { gte: Uint8Array; lt: Uint8Array } => ({ gte: Uint8Array.of(prefix, 0), lt: Uint8Array.of(prefix, 1) }),
  bucketOf: (key: Uint8Array): number => getU32(key, 2),
  change: (bucket: number, position: number): Uint8Array => {
    const key = keyOf(1, bucket, 8)
    putU64(key, 6, position)
    return key
  },
} as const
