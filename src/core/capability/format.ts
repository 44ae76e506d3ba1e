/**
 * A capability lets its holder use a set of chunk ids on one storage node (docs/formats/capability.md).
 *
 * Invariants: the signature covers every other byte. The parser takes any input, never throws, and its work and memory
 * are limited by `capabilityBytesMax`.
 */

import { assert } from '../../base/assert.ts'
import { allocateBytes, fromUtf8, getU32, getU64, isSafeU64, putU32, putU64, utf8, viewOf } from '../../base/bytes.ts'
import type { ChunkId } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'

/** `write` also allows reading, so that an upload can read its own chunks back. `copy` is a read for repair. */
export const capabilityKinds = ['read', 'write', 'copy'] as const
export type CapabilityKind = (typeof capabilityKinds)[number]

export interface IdRange {
  readonly first: ChunkId
  readonly count: number
}

export interface Capability {
  readonly kind: CapabilityKind
  /** In cluster time. */
  readonly expiresMs: number
  /** The access epoch of the decision that allowed it. */
  readonly epoch: number
  /** `user:NAME` or `ROLE:NODE`, as in the audit log. */
  readonly who: string
  /** The id of the holder's access key. Empty for a node. */
  readonly key: string
  /** Ascending, and not overlapping. */
  readonly ranges: readonly IdRange[]
}

/** The primitives that capabilities need. The Crypto port provides them. */
export interface Signer {
  hmac(key: Uint8Array, data: Uint8Array): Uint8Array
  /** Compares in constant time. */
  equal(a: Uint8Array, b: Uint8Array): boolean
}

const version = 1
const expiresAt = 2
const epochAt = 10
const namesAt = 18
const nameBytesMax = 255
const rangeBytes = 12
const signatureBytes = 32
const bytesMin = namesAt + 2 + rangeBytes + signatureBytes
export const capabilityBytesMax: number =
  namesAt + 2 * (1 + nameBytesMax) + limits.pageChunksMax * rangeBytes + signatureBytes

/** The fewest ranges that hold exactly these ids. */
export function rangesOf(ids: readonly ChunkId[]): IdRange[] {
  const ranges: { first: ChunkId; count: number }[] = []
  for (const id of ids.length > 1 ? ids.toSorted((a, b) => a - b) : ids) {
    const last = ranges.at(-1)
    if (last === undefined || id > last.first + last.count) ranges.push({ first: id, count: 1 })
    else last.count = id - last.first + 1
  }
  return ranges
}

export function covers({ ranges }: Capability, id: ChunkId): boolean {
  let low = 0
  let high = ranges.length
  while (low < high) {
    const middle = (low + high) >>> 1
    const { first, count } = ranges[middle] as IdRange
    if (id < first) high = middle
    else if (id < first + count) return true
    else low = middle + 1
  }
  return false
}

/** The bytes to sign. They are the same for every node. */
export function encodeCapability({ kind, expiresMs, epoch, who, key, ranges }: Capability): Uint8Array {
  assert(ranges.length > 0 && ranges.length <= limits.pageChunksMax, 'a capability covers 1 range to 1 page of them')
  const names = [utf8(who), utf8(key)] as const
  const out = allocateBytes(namesAt + 2 + names[0].length + names[1].length + ranges.length * rangeBytes)
  out[0] = version
  out[1] = capabilityKinds.indexOf(kind) + 1
  putU64(out, expiresAt, expiresMs)
  putU64(out, epochAt, epoch)
  let at = namesAt
  for (const name of names) {
    assert(name.length <= nameBytesMax, 'a name in a capability has at most 255 bytes')
    out[at] = name.length
    out.set(name, at + 1)
    at += 1 + name.length
  }
  for (const { first, count } of ranges) {
    putU64(out, at, first)
    putU32(out, at + 8, count)
    at += rangeBytes
  }
  return out
}

export function signCapability(signer: Signer, nodeKey: Uint8Array, encoded: Uint8Array): Uint8Array {
  const out = allocateBytes(encoded.length + signatureBytes)
  out.set(encoded)
  out.set(signer.hmac(nodeKey, encoded), encoded.length)
  return out
}

/** The claimed expiry, which selects the key. Undefined if the bytes cannot be a capability. */
export function expiryOf(bytes: Uint8Array): number | undefined {
  if (bytes.length < bytesMin || bytes.length > capabilityBytesMax || bytes[0] !== version) return undefined
  return isSafeU64(bytes, expiresAt) ? getU64(bytes, expiresAt) : undefined
}

/** Undefined unless the bytes are a capability that was signed with `nodeKey`. Only signed bytes are parsed. */
export function verifyCapability(signer: Signer, nodeKey: Uint8Array, bytes: Uint8Array): Capability | undefined {
  const expiresMs = expiryOf(bytes)
  if (expiresMs === undefined) return undefined
  const encoded = viewOf(bytes, 0, bytes.length - signatureBytes)
  if (!signer.equal(signer.hmac(nodeKey, encoded), viewOf(bytes, encoded.length, signatureBytes))) return undefined
  const kind = capabilityKinds[(encoded[1] as number) - 1]
  const keyAt = namesAt + 1 + (encoded[namesAt] as number)
  const rangesAt = keyAt + 1 + (encoded[keyAt] ?? 0)
  if (kind === undefined || !isSafeU64(encoded, epochAt) || rangesAt >= encoded.length) return undefined
  const who = fromUtf8(viewOf(encoded, namesAt + 1, keyAt - namesAt - 1))
  const key = fromUtf8(viewOf(encoded, keyAt + 1, rangesAt - keyAt - 1))
  const ranges = decodeRanges(encoded, rangesAt)
  if (who === undefined || key === undefined || ranges === undefined) return undefined
  return { kind, expiresMs, epoch: getU64(encoded, epochAt), who, key, ranges }
}

function decodeRanges(encoded: Uint8Array, from: number): IdRange[] | undefined {
  const total = (encoded.length - from) / rangeBytes
  if (!Number.isInteger(total) || total > limits.pageChunksMax) return undefined
  const ranges: IdRange[] = []
  let end = 0
  for (let at = from; at < encoded.length; at += rangeBytes) {
    if (!isSafeU64(encoded, at)) return undefined
    const first = getU64(encoded, at)
    const count = getU32(encoded, at + 8)
    if (first < end || count === 0) return undefined
    end = first + count
    ranges.push({ first, count })
  }
  return ranges
}
