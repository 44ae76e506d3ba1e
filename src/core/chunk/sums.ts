/**
 * Checksums of chunks and internal records (docs/formats/checksums.md), shared by clients and storage nodes. Core code
 * may not import ports, so the hash function is an argument.
 *
 * A chunk's root identifies its content: XXH64 over its length (u64 little-endian) and its block checksums in order. A
 * seeded checksum is XXH64 over the seed followed by the content, so it never matches under another seed.
 * Invariant: a root covers the length and every block, so a trusted root lets a reader verify any single block.
 */

import { assert } from '../../base/assert.ts'
import { allocateBytes, concatBytes, equalBytes } from '../../base/bytes.ts'
import { blockCount, limits } from '../../model/limits.ts'

/** XXH64 with seed 0 of `bytes`, written as 8 little-endian bytes into `out` at `at`. */
export type Sum = (bytes: Uint8Array, out: Uint8Array, at: number) => void

/** Length of a block's sum, a root or an etag in bytes. */
export const sumBytes = 8

/** The 8-byte checksum of the concatenated parts. */
export function sumOf(sum: Sum, parts: readonly Uint8Array[]): Uint8Array {
  const out = new Uint8Array(sumBytes)
  const first = parts[0]
  sum(parts.length === 1 && first !== undefined ? first : concatBytes(parts), out, 0)
  return out
}

export function putU64le(out: Uint8Array, at: number, value: number): void {
  assert(Number.isSafeInteger(value) && value >= 0, 'a u64 is in the safe range')
  let rest = value
  for (let i = 0; i < 8; i++) {
    out[at + i] = rest % 256
    rest = Math.floor(rest / 256)
  }
}

/** Root of a chunk of `length` bytes whose blocks have the sums `blockSums` (8 bytes each, in order). */
export function chunkRoot(sum: Sum, length: number, blockSums: Uint8Array): Uint8Array {
  // V8 keeps a short array in its heap, and must move it out for a native hash function.
  const input = allocateBytes(8 + blockSums.length)
  putU64le(input, 0, length)
  input.set(blockSums, 8)
  return sumOf(sum, [input])
}

/** True if the block checksums belong to a chunk with this length and root, and can therefore be trusted. */
export function sumsMatchRoot(sum: Sum, length: number, blockSums: Uint8Array, root: Uint8Array): boolean {
  if (blockSums.length !== blockCount(length) * sumBytes) return false
  return equalBytes(chunkRoot(sum, length, blockSums), root)
}

export function blockSumsOf(sum: Sum, content: Uint8Array): Uint8Array {
  const out = new Uint8Array(blockCount(content.length) * sumBytes)
  for (let block = 0; block * limits.blockBytes < content.length; block++) {
    sum(content.subarray(block * limits.blockBytes, (block + 1) * limits.blockBytes), out, block * sumBytes)
  }
  return out
}

/** True when `content` is all of the chunk, and intact. */
export function isIntact(
  sum: Sum,
  content: Uint8Array,
  { length, blockSums }: { readonly length: number; readonly blockSums: Uint8Array },
): boolean {
  return content.length === length && equalBytes(blockSumsOf(sum, content), blockSums)
}

/** The number of the first corrupt block in `piece`, which starts at `firstBlock` and ends at a block or chunk end. */
export function firstBadBlock(
  sum: Sum,
  piece: Uint8Array,
  firstBlock: number,
  blockSums: Uint8Array,
): number | undefined {
  const out = new Uint8Array(sumBytes)
  for (let at = 0; at < piece.length; at += limits.blockBytes) {
    const block = firstBlock + at / limits.blockBytes
    sum(piece.length <= limits.blockBytes ? piece : piece.subarray(at, at + limits.blockBytes), out, 0)
    for (let i = 0; i < sumBytes; i++) if (out[i] !== blockSums[block * sumBytes + i]) return block
  }
  return undefined
}

/** Tried first, because most damage to one byte is a flipped bit. */
const singleBits = [1, 2, 4, 8, 16, 32, 64, 128]
const severalBits = Array.from({ length: 255 }, (_, i) => i + 1).filter((mask) => !singleBits.includes(mask))

/**
 * Corrects one wrong byte in a short record, by trying every value against its checksum.
 * Returns what `decode` first makes of `bytes` with one of the first `count` bytes changed. It gets a copy, up to
 * 255 times for each byte. Its checksum must have 64 bits: a false match in 4 KiB then has a chance of 2^-44.
 */
export function correctByte<T>(
  bytes: Uint8Array,
  count: number,
  decode: (candidate: Uint8Array) => T | undefined,
): T | undefined {
  const candidate = new Uint8Array(bytes)
  for (const masks of [singleBits, severalBits]) {
    for (const [at, byte] of bytes.subarray(0, count).entries()) {
      for (const mask of masks) {
        candidate[at] = byte ^ mask
        const found = decode(candidate)
        if (found !== undefined) return found
      }
      candidate[at] = byte
    }
  }
  return undefined
}
