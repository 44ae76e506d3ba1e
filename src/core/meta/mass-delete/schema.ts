/** What the leader has learned about mass deletes in a bucket, and its command. They exist from cluster version 6. */

import { utf8 } from '../../../base/bytes.ts'
import { bool, list, oneOf, struct, text, type TypeOf, uint } from '../../../base/schema.ts'
import { optional } from '../schema/bucket-settings.ts'

/** By name, because some jobs remove their bucket and make it again. */
export const massDeleteKeys = {
  of: (bucket: string): Uint8Array => utf8(`~m${bucket}`),
  all: (): { gte: Uint8Array; lt: Uint8Array } => ({ gte: utf8('~m'), lt: utf8('~n') }),
  bucketOf: (key: Uint8Array): string => String.fromCharCode(...key.subarray(2)),
}

/** Only a client that is identified has an access key and a user. */
const actor = struct({ kind: oneOf(['client', 'lifecycle', 'replication'] as const), accessKeyId: text, user: text })
export type Actor = TypeOf<typeof actor>

/** What one actor has done to the objects that were current before the entry `index`. */
const burst = struct({
  actor,
  bucketNumber: uint,
  index: uint,
  startMs: uint,
  /** The bucket's count before that entry. It includes older versions and delete markers. */
  objects: uint,
  deleted: uint,
  overwritten: uint,
})
export type Burst = TypeOf<typeof burst>

/** `burst` is the largest of those that overlap, and `startMs` the start of the earliest. */
const finding = struct({ burst, startMs: uint, foundMs: uint, hasOthers: bool, isReverted: bool })
export type MassDelete = TypeOf<typeof finding>

export const massDeleteRecord = struct({
  savedMs: uint,
  /** The latest bursts of a few actors, so that the next leader knows when they began. */
  bursts: list(burst),
  /** Who has deleted, or else overwritten, most of the bucket lately. */
  habits: list(struct({ actorId: text, deletes: bool, lastMs: uint })),
  finding: optional(finding),
})
export type MassDeleteRecord = TypeOf<typeof massDeleteRecord>

export const massDeleteCommands = {
  /** Without a record, it removes the stored one. */
  saveMassDeletes: { tag: 1020, body: struct({ nowMs: uint, bucket: text, record: optional(massDeleteRecord) }) },
}

/** The effect of an entry that deletes or overwrites the current version of a key. */
export interface Displaced {
  readonly kind: 'displaced'
  readonly by: Actor['kind']
  readonly bucket: string
  readonly bucketNumber: number
  /** The bucket's count before the entry. */
  readonly objects: number
  readonly key: string
  /** The index of the entry that last changed the version. */
  readonly version: number
  readonly isDeleted: boolean
  readonly index: number
  readonly timeMs: number
}
