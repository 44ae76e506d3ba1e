/** The cluster's defaults, and the index of chunks that wait for a higher replica limit. Both exist from cluster version 4. */

import { allocateBytes, getU64, putU64, utf8 } from '../../../base/bytes.ts'
import { bool, list, oneOf, struct, text, trailing, type TypeOf, uint } from '../../../base/schema.ts'
import { noReplicaLimit, replicaModes } from '../../../model/disks/replica-limit.ts'
import type { ChunkId } from '../../../model/ids.ts'
import { objectOwnerships } from '../../../model/objects/bucket-config.ts'
import { optional } from '../schema/bucket-settings.ts'

export const defaultsKey: Uint8Array = utf8('2')

const ownership = optional(oneOf(objectOwnerships))

const scheme = struct({ k: uint, m: uint })

const defaultsFields = struct({
  /** 1 to 3 in mode `grow`. */
  replicaLimit: uint,
  /** For new buckets that name none. */
  objectOwnership: ownership,
})
/** Since cluster version 6: new buckets get default encryption and `minioCompatible`, and servers take BUCKET.NAME. */
export const defaultsRecord = trailing(defaultsFields, {
  encrypts: bool,
  minioCompatible: bool,
  virtualHost: bool,
  /** For every bucket without a period of its own (../undo/schema.ts). Absent: off. */
  undo: struct({ periodMs: uint, sinceMs: uint }),
  /** Since cluster version 7: new buckets get this erasure coding policy, without a delay. */
  erasure: scheme,
  /** Since cluster version 7: the declared names of KMS keys, and some that imports have lost (../keys/kms-names.ts). */
  kmsKeys: list(text),
  undeclaredKmsKeys: list(text),
})
export type DefaultsRecord = TypeOf<typeof defaultsRecord>

export const noDefaults: DefaultsRecord = { replicaLimit: noReplicaLimit, objectOwnership: undefined }

const limitedPrefix = 0x33

/** Sorted by the current target, so that the chunks below the limit are one range. */
export function limitedKey(copies: number, chunk: ChunkId): Uint8Array {
  const key = allocateBytes(10)
  key[0] = limitedPrefix
  key[1] = copies
  putU64(key, 2, chunk)
  return key
}

export function chunkOfLimitedKey(key: Uint8Array): ChunkId {
  return getU64(key, 2)
}

export const defaultsCommands = {
  /** An absent `replicas` or an empty `objectOwnership` stays as it is. */
  setDefaults: {
    tag: 350,
    body: struct({
      nowMs: uint,
      replicas: optional(oneOf(replicaModes)),
      objectOwnership: list(ownership),
      lowersReplicas: bool,
    }),
  },
  /** An absent field stays as it is. */
  setBucketDefaults: {
    tag: 1000,
    body: struct({
      nowMs: uint,
      encrypts: optional(bool),
      minioCompatible: optional(bool),
      virtualHost: optional(bool),
    }),
  },
  /** An absent `scheme` turns it off. */
  setErasureDefault: { tag: 1700, body: struct({ nowMs: uint, scheme: optional(scheme) }) },
  /** Adds to the declared names. */
  declareKmsKeys: { tag: 2040, body: struct({ nowMs: uint, names: list(text) }) },
  /** Ignored in mode `fixed`, and if the limit is as high already. */
  raiseReplicaLimit: { tag: 351, body: struct({ nowMs: uint, limit: uint }) },
  /** Raises the targets of these chunks as far as the limit allows. */
  raiseTargets: { tag: 352, body: struct({ nowMs: uint, chunks: list(uint) }) },
}
