/**
 * The records and commands of undo. They exist from cluster version 6, and `~f` from 7.
 *
 * | key | value |
 * | --- | --- |
 * | `2u`, bucket u32 | the bucket's own period |
 * | `~b`, bucket u32 | the bounds and totals of its queue |
 * | `~q`, bucket u32, position u64 | one entry of the queue, in the order of removal |
 * | `~r`, bucket u32, key, NUL, inverted sequence u64 | a kept version |
 * | `~f`, bucket u32 | a summary of the versions that its queue has forgotten |
 * | `~g` | what holds for all buckets |
 *
 * `~r` sorts after the live versions, so a removal never moves a version behind the cursor of a key rotation.
 */

import { allocateBytes, getU32, putU32, putU64, utf8 } from '../../../base/bytes.ts'
import { bool, list, oneOf, struct, text, trailing, type TypeOf, uint } from '../../../base/schema.ts'
import { type KeptId, undoLimits } from '../../../model/objects/undo.ts'
import { optional } from '../schema/bucket-settings.ts'
import { keyParts, keys } from '../schema/keys.ts'
import { objectRecord } from '../schema/records.ts'

function ofBucket(prefix: string, bucket: number, more = 0): Uint8Array {
  const key = allocateBytes(6 + more)
  key[0] = prefix.charCodeAt(0)
  key[1] = prefix.charCodeAt(1)
  putU32(key, 2, bucket)
  return key
}

export const undoKeys = {
  cluster: utf8('~g'),
  period: (bucket: number): Uint8Array => ofBucket('2u', bucket),
  queue: (bucket: number): Uint8Array => ofBucket('~b', bucket),
  forgotten: (bucket: number): Uint8Array => ofBucket('~f', bucket),
  entry: (bucket: number, position: number): Uint8Array => {
    const key = ofBucket('~q', bucket, 8)
    putU64(key, 6, position)
    return key
  },
  versionsStart: (bucket: number): Uint8Array => ofBucket('~r', bucket),
  /** It ends like a key of the history, so that a listing has one position for both. */
  version: ({ bucket, sequence }: KeptId, name: string): Uint8Array => {
    const tail = keys.history(bucket, name, sequence).subarray(5)
    const key = ofBucket('~r', bucket, tail.length)
    key.set(tail, 6)
    return key
  },
} as const

export const undoKeyParts = {
  bucket: (key: Uint8Array): number => getU32(key, 2),
  name: (key: Uint8Array): string => keyParts.historyKey(key.subarray(1)),
} as const

/** Without `periodMs`, the default applies. 0 is off. Every removal after `sinceMs` was kept. */
export const periodRecord = struct({ periodMs: optional(uint), sinceMs: uint })
export type PeriodRecord = TypeOf<typeof periodRecord>
export const noPeriod: PeriodRecord = { periodMs: undefined, sinceMs: 0 }

const limit = oneOf(undoLimits)
/** The latest removal that was forgotten, and why. */
const horizonFields = { horizonMs: uint, limitedBy: limit }

const queueFields = struct({
  name: text,
  createdMs: uint,
  /** 0 while the bucket exists. */
  removedMs: uint,
  /** The entries have the positions [first, end). */
  first: uint,
  end: uint,
  /** The time of the first entry. */
  oldestMs: uint,
  /** The `offset` of the next entry. */
  endOffset: uint,
  objects: uint,
  bytes: uint,
  ...horizonFields,
})
/** Since cluster version 7: the chunks of the entries below this position are marked (../kept/marks.ts). */
export const queueRecord = trailing(queueFields, { marked: uint })
export type QueueRecord = TypeOf<typeof queueRecord>

export const offsetModulus: number = 2 ** 52

/** `offset` sums the sizes of all earlier entries, modulo `offsetModulus`. An erased entry has an empty key. */
export const entryRecord = struct({ key: text, sequence: uint, removedMs: uint, offset: uint })
export type EntryRecord = TypeOf<typeof entryRecord>

export const keptRecord = struct({
  position: uint,
  removedMs: uint,
  removedIndex: uint,
  replacedMs: uint,
  isMarker: bool,
  object: objectRecord,
})
export type KeptRecord = TypeOf<typeof keptRecord>

/** Both ends are included. */
const range = struct({ fromMs: uint, toMs: uint })

const forgottenGroup = struct({
  versions: uint,
  bytes: uint,
  written: range,
  /** When they stopped being current. */
  replaced: range,
  removed: range,
  /** A hash for each level of the folder that all their keys share. */
  path: list(uint),
})
export type ForgottenGroup = TypeOf<typeof forgottenGroup>

/** In the order of removal. */
export const forgottenRecord = struct({ groups: list(forgottenGroup) })

export const clusterUndoRecord = struct({
  /** The time of the archive's point that the cluster was restored from. A point has no kept versions. */
  restoredMs: uint,
  /** The most live versions at any removal of each day, rounded up. */
  peaks: list(struct({ day: uint, objects: uint })),
  /** Only for versions that were forgotten early. It outlasts the queue of a removed bucket. */
  ...horizonFields,
})
export type ClusterUndo = TypeOf<typeof clusterUndoRecord>
export const noClusterUndo: ClusterUndo = { restoredMs: 0, peaks: [], horizonMs: 0, limitedBy: 'start' }

/** The versions of one command. Each changes up to about 10 records. */
export const undoBatchMax = 256

const eraseTarget = struct({ key: text, versionId: text, sequence: uint })

export const undoCommands = {
  /** An empty `bucket` means the default. */
  setUndo: { tag: 1010, body: struct({ nowMs: uint, bucket: text, periodMs: optional(uint) }) },
  /** Forgets the entries below the position `end`. For the cause `period`, only those that have expired. */
  forgetKept: { tag: 1011, body: struct({ nowMs: uint, bucket: uint, end: uint, cause: limit }) },
  /** Deletes an expiring snapshot's records and these objects. Unless `horizonMs` is 0, undo has yielded up to that time. */
  dropSnapshot: {
    tag: 1560,
    body: struct({ nowMs: uint, name: text, headVersion: uint, keys: list(text), horizonMs: uint }),
  },
  erase: { tag: 1012, body: struct({ nowMs: uint, bucket: text, number: uint, targets: list(eraseTarget) }) },
}
