/**
 * The keys, records and commands of multipart uploads (cluster version 3).
 *
 * | key | value |
 * | --- | --- |
 * | `M`, bucket number u32, object key, NUL, upload id (16) | open upload |
 * | `T`, manifest id (16) | part table: the totals of its groups |
 * | `T`, manifest id (16), group u8 | the parts of one group |
 * | `N`, manifest id (16) | the upload and number that a part was written for |
 * | `Db`, bucket number u32 | the number of a bucket's open uploads |
 * | `Dc`, upload id (16) | the answer to a completed upload |
 * | `Dq`, sequence u64 | upload id: the order in which those answers are forgotten |
 * | `Dq` | the first and the next of these sequences |
 */

import { assert } from '../../../base/assert.ts'
import { concatBytes, fromHex, getU32, putU32, putU64, toHex, utf8 } from '../../../base/bytes.ts'
import { bool, fixed, list, sparse, struct, text, trailing, type TypeOf, uint } from '../../../base/schema.ts'
import { checksum, storedAttributes, versionFacts, versionImport } from './attributes.ts'
import { keyParts } from './keys.ts'
import { hexId, outcomeObject, userMetadata } from './records.ts'
import { fromClients } from '../feed/schema.ts'

const described = { contentType: text, metadata: userMetadata, attributes: storedAttributes }

/** The attributes' checksum has no value, and their encryption no size. An import has the epoch of its session. */
export const uploadRecord = trailing(struct({ createdMs: uint, ...described }), { importEpoch: uint })
export type UploadRecord = TypeOf<typeof uploadRecord>

/** `size` is that of the plain text, and `storedSize` that of the chunks. */
const sizes = { size: uint, storedSize: uint, chunks: uint }

const partRecord = struct({
  number: uint,
  manifest: hexId,
  ...sizes,
  modifiedMs: uint,
  s3Etag: text,
  more: sparse({ checksum }),
})
export type PartRecord = TypeOf<typeof partRecord>
export const groupRecord = list(partRecord)

const groupTotals = struct({ group: uint, parts: uint, ...sizes })
export type GroupTotals = TypeOf<typeof groupTotals>
export const tableRecord = struct({ groups: list(groupTotals) })
export type TableRecord = TypeOf<typeof tableRecord>

/** Stays as it is when the upload is completed without the part, because that entry cannot touch every part. */
export const partOwnerRecord = struct({ table: hexId, number: uint })
export type PartOwnerRecord = TypeOf<typeof partOwnerRecord>

/** Exists while the bucket has open uploads, also after the bucket is deleted. */
export const bucketUploadsRecord = struct({ uploads: uint, isDeleted: bool })
export type BucketUploadsRecord = TypeOf<typeof bucketUploadsRecord>

export const completionRecord = struct({
  bucket: uint,
  key: text,
  /** CRC-32C of the list of parts. */
  fingerprint: uint,
  object: outcomeObject,
  facts: versionFacts,
})
export type CompletionRecord = TypeOf<typeof completionRecord>
export const completionOrderRecord = struct({ id: hexId, timeMs: uint })
export const completionsRecord = struct({ from: uint, to: uint })

export const listedParts = list(struct({ number: uint, s3Etag: text }))
const importing = { imported: versionImport }
const named = { nowMs: uint, bucket: text, key: text }

/** A part is committed like an object, with the option `part` (object-commands.ts). */
export const uploadCommands = {
  createUpload: { tag: 110, body: trailing(struct({ ...named, commitId: hexId, ...described }), importing) },
  completeUpload: {
    tag: 111,
    body: trailing(
      struct({
        ...named,
        id: hexId,
        parts: listedParts,
        partBytesMin: uint,
        etag: fixed(8),
        digests: sparse({ s3Etag: text, checksum }),
        condition: struct({ ifAbsent: bool, ifMatch: text }),
        ifS3Match: text,
      }),
      { ...importing, ...fromClients },
    ),
  },
  /** `abortUpload` is for the staged pages of a single put. */
  abortMultipart: { tag: 112, body: struct({ ...named, id: hexId }) },
  /** `rulesIndex`: of the lifecycle rules that the leader read, or 0. `fingerprint`: of the parts that it saw. */
  abortIdleUploads: {
    tag: 1001,
    body: struct({
      nowMs: uint,
      bucket: text,
      rulesIndex: uint,
      uploads: list(struct({ key: text, id: hexId, fingerprint: uint })),
    }),
  },
  /** Aborts uploads of a deleted bucket. */
  sweepUploads: {
    tag: 113,
    body: struct({ nowMs: uint, bucket: uint, uploads: list(struct({ key: text, id: hexId })) }),
  },
}

const idBytes = 16

function id(hex: string): Uint8Array {
  const bytes = fromHex(hex)
  assert(bytes?.length === idBytes, 'id has 32 hex digits')
  return bytes
}

function integer(length: 4 | 8, value: number): Uint8Array {
  const bytes = new Uint8Array(length)
  if (length === 4) putU32(bytes, 0, value)
  else putU64(bytes, 0, value)
  return bytes
}

function keyOf(prefix: string, ...parts: readonly Uint8Array[]): Uint8Array {
  return concatBytes([utf8(prefix), ...parts])
}

export const uploadKeys = {
  /** The part that the keys of all uploads of a bucket begin with. */
  uploadsOf: (bucket: number): Uint8Array => keyOf('M', integer(4, bucket)),
  /** No object key has a NUL, so uploads sort by their keys first. */
  upload: (bucket: number, key: string, upload: string): Uint8Array =>
    keyOf('M', integer(4, bucket), utf8(`${key}\0`), id(upload)),
  table: (manifest: string): Uint8Array => keyOf('T', id(manifest)),
  group: (manifest: string, group: number): Uint8Array => keyOf('T', id(manifest), Uint8Array.of(group)),
  partOwner: (manifest: string): Uint8Array => keyOf('N', id(manifest)),
  buckets: (): Uint8Array => keyOf('Db'),
  bucket: (bucket: number): Uint8Array => keyOf('Db', integer(4, bucket)),
  completion: (upload: string): Uint8Array => keyOf('Dc', id(upload)),
  completions: (): Uint8Array => keyOf('Dq'),
  completionOrder: (sequence: number): Uint8Array => keyOf('Dq', integer(8, sequence)),
} as const

/** Reads back the parts of scanned keys. */
export const uploadKeyParts = {
  upload: (key: Uint8Array): { key: string; id: string } => ({
    key: keyParts.objectKey(key.subarray(0, -idBytes - 1)),
    id: toHex(key.subarray(-idBytes)),
  }),
  bucket: (key: Uint8Array): number => getU32(key, 2),
} as const
