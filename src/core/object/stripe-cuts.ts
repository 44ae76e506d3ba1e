/**
 * Cuts the chunks of a new object so that they fill stripes of k data members (docs/design/erasure.md).
 *
 * Cuts lie between blocks. Encryption needs that, and it lets the object keep the etag of its uncut chunks.
 */

import { blockCount, limits } from '../../model/limits.ts'
import { chunkRoot, type Sum, sumBytes, sumsMatchRoot } from '../chunk/sums.ts'
import { EtagBuilder } from './sums.ts'

export const stripeCuts = {
  /** The cluster version from which every leader computes the etag of a cut object. */
  version: 5,
  /** In a smaller object, the further records and seeks cost more than a stripe saves. */
  objectBytesMin: 1_000_000,
  /** A chunk stays whole in an object this many times its size, where a narrow stripe costs about 2 %. */
  objectChunksMax: 64,
  /** How long a client trusts what it knows of a bucket's policy. Setting a policy takes as long. */
  policyFreshMs: 250,
} as const

/** How many of `available` equal chunks share the next stripe. Each is then cut into k divided by that number. */
export function chunksPerStripe(available: number, k: number): number {
  let count = Math.max(1, Math.min(available, k))
  while (k % count !== 0) count--
  return count
}

/** Up to `count` lengths that add up to `length`. All but the last are whole blocks, and the longest is minimal. */
export function cutLengths(length: number, count: number): number[] {
  const blocks = Math.floor(length / limits.blockBytes)
  const parts = Math.max(1, Math.min(count, blocks))
  return Array.from({ length: parts }, (_, i) => {
    const own = Math.floor(blocks / parts) + (i < blocks % parts ? 1 : 0)
    return own * limits.blockBytes + (i === parts - 1 ? length % limits.blockBytes : 0)
  })
}

/** The etag of the same bytes in chunks of the default size. Undefined unless `blockSums` are those of the chunks. */
export function uncutEtag(
  sum: Sum,
  chunks: readonly { readonly length: number; readonly root: Uint8Array }[],
  blockSums: Uint8Array,
): Uint8Array | undefined {
  const sumsAt = (offset: number, length: number): Uint8Array =>
    blockSums.subarray(blockCount(offset) * sumBytes, blockCount(offset + length) * sumBytes)
  let size = 0
  for (const { length, root } of chunks) {
    if (size % limits.blockBytes !== 0 || !sumsMatchRoot(sum, length, sumsAt(size, length), root)) return undefined
    size += length
  }
  if (blockSums.length !== blockCount(size) * sumBytes) return undefined
  const etag = new EtagBuilder()
  while (etag.size < size) {
    const length = Math.min(limits.chunkBytesDefault, size - etag.size)
    etag.add(length, chunkRoot(sum, length, sumsAt(etag.size, length)))
  }
  return etag.finish(sum)
}
