/** Searches the verified blocks of a LevelDB table (its doc/table_format.md). */

import { copyBytes, emptyBytes } from '../../../base/bytes.ts'
import { keyTagBytes } from '../check.ts'

export interface BlockEntry {
  readonly isMatch: boolean
  readonly isDelete: boolean
  /** Rises with each write to the store. */
  readonly sequence: number
  /** A view of the block. */
  readonly value: Uint8Array
}

function wordAt(bytes: Uint8Array, at: number): number {
  return (
    (bytes[at] as number) |
    ((bytes[at + 1] as number) << 8) |
    ((bytes[at + 2] as number) << 16) |
    ((bytes[at + 3] as number) << 24)
  )
}

/** Each entry stores only the part of its key that differs from the one before, except at a restart point. */
export class BlockSearch {
  #key = new Uint8Array(256)
  #keyLength = 0
  #valueAt = 0
  #at = 0

  /** The newest entry of the first key from `key` on. */
  seek(block: Uint8Array, key: Uint8Array): BlockEntry | undefined {
    const restarts = wordAt(block, block.length - 4)
    if (restarts === 0) return undefined
    const end = block.length - 4 * (restarts + 1)
    let low = 0
    for (let high = restarts - 1; low < high;) {
      const middle = (low + high + 1) >>> 1
      this.#at = wordAt(block, end + 4 * middle)
      if (this.#compareNext(block, key) < 0) low = middle
      else high = middle - 1
    }
    for (this.#at = wordAt(block, end + 4 * low); this.#at < end;) {
      const order = this.#compareNext(block, key)
      if (order < 0) continue
      return {
        isMatch: order === 0,
        isDelete: this.#key[this.#keyLength] === 0,
        sequence: this.#sequence(),
        value: block.subarray(this.#valueAt, this.#at),
      }
    }
    return undefined
  }

  /** Visits the entries in order. The key is valid during the call. */
  forEach(block: Uint8Array, visit: (key: Uint8Array, sequence: number) => void): void {
    const restarts = wordAt(block, block.length - 4)
    const end = restarts === 0 ? 0 : block.length - 4 * (restarts + 1)
    for (this.#at = 0; this.#at < end;) {
      this.#compareNext(block, emptyBytes)
      visit(this.#key.subarray(0, this.#keyLength), this.#sequence())
    }
  }

  /** Each entry with a copy of its key. The value is a view of the block, and undefined for a delete. */
  entries(block: Uint8Array): { key: Uint8Array; value: Uint8Array | undefined; sequence: number }[] {
    const entries: ReturnType<BlockSearch['entries']> = []
    this.forEach(block, (key, sequence) => {
      const value = this.#key[this.#keyLength] === 0 ? undefined : block.subarray(this.#valueAt, this.#at)
      entries.push({ key: copyBytes(key), value, sequence })
    })
    return entries
  }

  #sequence(): number {
    const at = this.#keyLength
    return (wordAt(this.#key, at + 4) >>> 0) * 2 ** 24 + (wordAt(this.#key, at) >>> 8)
  }

  #compareNext(block: Uint8Array, key: Uint8Array): number {
    const shared = this.#number(block)
    const length = shared + this.#number(block)
    const valueBytes = this.#number(block)
    if (length > this.#key.length) {
      const longer = new Uint8Array(2 * length)
      longer.set(this.#key)
      this.#key = longer
    }
    const own = this.#key
    let at = this.#at
    for (let i = shared; i < length; i++) own[i] = block[at++] as number
    this.#keyLength = length - keyTagBytes
    this.#valueAt = at
    this.#at = at + valueBytes
    const common = Math.min(this.#keyLength, key.length)
    for (let i = 0; i < common; i++) if (own[i] !== key[i]) return (own[i] as number) - (key[i] as number)
    return this.#keyLength - key.length
  }

  #number(block: Uint8Array): number {
    for (let value = 0, shift = 0; ; shift += 7) {
      const byte = block[this.#at++] ?? 0
      value |= (byte & 0x7f) << shift
      if (byte < 0x80) return value
    }
  }
}

/** The hash that LevelDB's Bloom filters use. */
export function bloomHash(key: Uint8Array): number {
  const factor = 0xc6a4a793
  let hash = 0xbc9f1d34 ^ Math.imul(key.length, factor)
  let at = 0
  for (; at + 4 <= key.length; at += 4) {
    hash = Math.imul(hash + wordAt(key, at), factor)
    hash ^= hash >>> 16
  }
  if (at === key.length) return hash
  for (let shift = 0; at < key.length; shift += 8) hash += (key[at++] as number) << shift
  hash = Math.imul(hash, factor)
  return hash ^ (hash >>> 24)
}

/** The distance between the bits of one key. */
export function bloomStep(hash: number): number {
  return (hash >>> 17) | (hash << 15)
}

/** False only if the data block at `offset` has no key with this hash. `filters` is the table's filter block. */
export function mayHold(filters: Uint8Array, offset: number, hash: number): boolean {
  const listEnd = filters.length - 5
  const listed = wordAt(filters, listEnd) + 4 * (offset >>> (filters[listEnd + 4] as number))
  if (listed >= listEnd) return true
  const start = wordAt(filters, listed)
  const bytes = wordAt(filters, listed + 4) - start - 1
  if (bytes < 1) return true
  const step = bloomStep(hash)
  for (let left = filters[start + bytes] as number, next = hash; left > 0; left--, next = (next + step) | 0) {
    const bit = (next >>> 0) % (8 * bytes)
    if (((filters[start + (bit >>> 3)] as number) & (1 << (bit & 7))) === 0) return false
  }
  return true
}
