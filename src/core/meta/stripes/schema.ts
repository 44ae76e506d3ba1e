/**
 * The records, keys and commands of erasure coding, since cluster version 3 (docs/formats/meta-state.md).
 *
 * | prefix | key | value |
 * | --- | --- | --- |
 * | `E` | bucket number u32 | the bucket's policy and totals |
 * | `Z` | stripe u64 | stripe |
 * | `Q` | bucket number u32, stripe u64 | - : the stripes that were made for the bucket |
 */

import type { PlacedScheme } from '../../../model/erasure/scheme.ts'
import { allocateBytes, getU32, getU64, putU32, putU64 } from '../../../base/bytes.ts'
import { bool, list, struct, text, trailing, type TypeOf, uint } from '../../../base/schema.ts'
import type { ChunkId } from '../../../model/ids.ts'
import { hexId, root } from '../schema/records.ts'

/** A stripe has the id of its first parity chunk. */
export type StripeId = ChunkId

const policy = struct({ k: uint, m: uint, afterMs: uint })
export type ErasurePolicy = TypeOf<typeof policy>

const schemeCounts = list(struct({ k: uint, m: uint, stripes: uint }))

/** Exists while the bucket has a policy or a stripe. It outlives a deleted bucket until the last stripe is gone. */
const bucketErasureFields = struct({
  name: text,
  /** One or none. */
  policy: list(policy),
  /** All stripes, including those that are being unsealed. */
  stripes: uint,
  /** The data bytes of the sealed stripes, and the disk space that they save. */
  codedBytes: uint,
  savedBytes: uint,
  /** The data bytes of the stripes that are being unsealed. */
  unsealingBytes: uint,
  /** The number of sealed stripes of each scheme that has any. They tell how many nodes the bucket needs. */
  schemes: schemeCounts,
})
/** `diskSchemes`, since cluster version 5: the part of `schemes` that has `byDisk`. */
export const bucketErasureRecord = trailing(bucketErasureFields, { diskSchemes: schemeCounts })
export type BucketErasureRecord = TypeOf<typeof bucketErasureRecord>

/** The kinds of the bucket's sealed stripes. */
export function sealedSchemes({ schemes, diskSchemes = [] }: BucketErasureRecord): PlacedScheme[] {
  const byNode = schemes.filter(
    ({ k, m, stripes }) => !diskSchemes.some((one) => one.k === k && one.m === m && one.stripes === stripes),
  )
  return [
    ...byNode.map(({ k, m }): PlacedScheme => ({ k, m, unit: 'node' })),
    ...diskSchemes.map(({ k, m }): PlacedScheme => ({ k, m, unit: 'disk' })),
  ]
}

const stripeFields = struct({
  bucket: uint,
  /** The manifest of the object that the data members belong to. */
  manifest: hexId,
  /** `copies`: the chunk's replication factor before the seal. */
  data: list(struct({ id: uint, length: uint, copies: uint })),
  parity: list(uint),
  /** The data members want their former replicas again. The parity stays until those are verified. */
  isUnsealing: bool,
})
/** `byDisk`, since cluster version 5: the members need distinct disks instead of distinct nodes. */
export const stripeRecord = trailing(stripeFields, { byDisk: bool })
export type StripeRecord = TypeOf<typeof stripeRecord>

export function schemeOf({ data, parity, byDisk }: StripeRecord): PlacedScheme {
  return { k: data.length, m: parity.length, unit: byDisk === true ? 'disk' : 'node' }
}

/** The k + m chunks of a stripe, in stripe order. */
export function memberIds({ data, parity }: StripeRecord): ChunkId[] {
  return [...data.map(({ id }) => id), ...parity]
}

function keyOf(prefix: string, length: number): Uint8Array {
  const key = allocateBytes(1 + length)
  key[0] = prefix.charCodeAt(0)
  return key
}

export const erasureKeys = {
  bucket: (bucket: number): Uint8Array => {
    const key = keyOf('E', 4)
    putU32(key, 1, bucket)
    return key
  },
  stripe: (id: StripeId): Uint8Array => {
    const key = keyOf('Z', 8)
    putU64(key, 1, id)
    return key
  },
  bucketStripe: (bucket: number, id: StripeId): Uint8Array => {
    const key = keyOf('Q', 12)
    putU32(key, 1, bucket)
    putU64(key, 5, id)
    return key
  },
} as const

/** Reads back the parts of scanned keys. */
export const erasureKeyParts = {
  bucket: (key: Uint8Array): number => getU32(key, 1),
  stripe: (key: Uint8Array): StripeId => getU64(key, key.length - 8),
} as const

/** A replica that was read and verified under this generation of its disk. */
const verified = { disk: uint, generation: uint }
const now = { nowMs: uint }

const sealFields = {
  ...now,
  bucket: uint,
  manifest: hexId,
  /** The writer lease, which the ids of the parity chunks come from. */
  lease: uint,
  /** The zones of the cluster, including those that are down. */
  zones: uint,
  /** `part`: the part number in a multipart object, otherwise 0. `page`: in the manifest of that part or object. */
  data: list(struct({ id: uint, part: uint, page: uint, ...verified })),
  parity: list(struct({ id: uint, root, ...verified })),
}
const seal = struct(sealFields)

/** The stripes that a writer has made of one page, since cluster version 7. The leader adds the other fields. */
export const writtenStripes = struct({
  /** `first` and `count` are the positions of the data members in the page. */
  stripes: list(struct({ first: uint, count: uint, parity: list(struct({ id: uint, root, ...verified })) })),
  byDisk: bool,
  /** The failure domains of the cluster, including those that are down. */
  domains: struct({ zone: uint, machine: uint, node: uint }),
})
export type WrittenStripes = TypeOf<typeof writtenStripes>

export const erasureCommands = {
  /** An empty `policy` turns erasure coding off. */
  setErasure: { tag: 200, body: struct({ ...now, bucket: text, policy: list(policy) }) },
  /** Creates a stripe whose parity was proved by decoding, and gives up all other replicas of its data. */
  sealStripe: { tag: 201, body: seal },
  /** The same for a stripe whose members may share a node. */
  sealDiskStripe: { tag: 700, body: seal },
  /** Since cluster version 7: creates a stripe of chunks that await refill, with their first replicas. */
  refillStripe: { tag: 1750, body: struct({ ...sealFields, byDisk: bool, machines: uint, nodes: uint }) },
  /** Raises the replication factor of the data members to its former value. */
  unsealStripe: { tag: 202, body: struct({ ...now, stripe: uint }) },
  /** Ends an unsealed stripe and frees its parity. `proof` has the verified replicas of each data member. */
  dropStripe: { tag: 203, body: struct({ ...now, stripe: uint, proof: list(list(struct(verified))) }) },
}
