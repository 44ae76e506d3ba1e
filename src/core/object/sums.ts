/**
 * The etag of an object (docs/formats/checksums.md): XXH64, seed 0, little-endian, over its size (u64 little-endian) and the
 * root of every chunk in order. A zero-byte object has no chunk and hashes its size.
 */

import { assert } from '../../base/assert.ts'
import { allocateBytes, viewOf } from '../../base/bytes.ts'
import { putU64le, type Sum, sumBytes } from '../chunk/sums.ts'

export { type Sum as SumInto, sumBytes } from '../chunk/sums.ts'

/** Computes an object's etag from its chunk roots, in order. Uses 8 bytes of memory per chunk. */
export class EtagBuilder {
  #bytes = allocateBytes(8 * sumBytes)
  #length = sumBytes
  #size = 0

  add(length: number, root: Uint8Array): void {
    assert(root.length === sumBytes, 'root has 8 bytes')
    if (this.#length + sumBytes > this.#bytes.length) {
      const grown = new Uint8Array(this.#bytes.length * 2)
      grown.set(this.#bytes.subarray(0, this.#length))
      this.#bytes = grown
    }
    this.#bytes.set(root, this.#length)
    this.#length += sumBytes
    this.#size += length
  }

  /** Bytes of all chunks so far. */
  get size(): number {
    return this.#size
  }

  /** 8 bytes. */
  finish(sum: Sum): Uint8Array {
    putU64le(this.#bytes, 0, this.#size)
    const etag = new Uint8Array(sumBytes)
    sum(viewOf(this.#bytes, 0, this.#length), etag, 0)
    return etag
  }
}

export function etagOfChunks(
  sum: Sum,
  chunks: readonly { readonly length: number; readonly root: Uint8Array }[],
): Uint8Array {
  const etag = new EtagBuilder()
  for (const { length, root } of chunks) etag.add(length, root)
  return etag.finish(sum)
}
