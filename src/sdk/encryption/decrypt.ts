/** Turns the stored bytes of an encrypted object into the plain text of a span. No byte leaves before its block's tag is checked. */

import { plainBlockBytes } from '../../core/object/encrypted-size.ts'
import { BlockDecryptor, type Cipher } from '../../core/object/encryption.ts'
import { type ChunkSlice, sliceOfChunk, type Span } from '../../core/object/range.ts'
import { limits } from '../../model/limits.ts'
import { pieceMemory } from '../../wire/byte-pool.ts'

export interface ObjectKey {
  readonly cipher: Cipher
  readonly dataKey: Uint8Array
  /** The object's plain size. */
  readonly size: number
}

/** The whole stored blocks that hold a slice of a chunk's plain text, and the plain offset of the first in the chunk. */
export function blocksOfSlice({ from, to }: ChunkSlice, storedBytes: number): ChunkSlice & { readonly at: number } {
  const first = Math.floor(from / plainBlockBytes)
  return {
    from: first * limits.blockBytes,
    to: Math.min(storedBytes, Math.ceil(to / plainBlockBytes) * limits.blockBytes),
    at: first * plainBlockBytes,
  }
}

/** Cuts `length` bytes into blocks. Each is valid until the next is requested. */
async function* blocksOf(pieces: AsyncIterable<Uint8Array>, length: number): AsyncGenerator<Uint8Array, void, void> {
  let left = length
  /** A block that spans several pieces. */
  let partial: Uint8Array | undefined
  let filled = 0
  for await (const piece of pieces) {
    for (let at = 0; at < piece.length; ) {
      const blockBytes = Math.min(left, limits.blockBytes)
      let block = piece.subarray(at, at + blockBytes - filled)
      at += block.length
      if (block.length < blockBytes) {
        partial ??= new Uint8Array(limits.blockBytes)
        partial.set(block, filled)
        filled += block.length
        if (filled < blockBytes) break
        block = partial.subarray(0, blockBytes)
        filled = 0
      }
      left -= blockBytes
      yield block
    }
    pieceMemory.giveBack(piece)
  }
}

/** Decrypts the slices of one read, in order. */
export class SpanDecryptor {
  readonly #key: ObjectKey
  readonly #span: Span
  #blocks: BlockDecryptor | undefined

  constructor(key: ObjectKey, span: Span) {
    this.#key = key
    this.#span = span
  }

  /** `pieces` are `length` bytes of whole blocks. `at` is their plain offset; only that of the first slice is used. */
  async *plain(pieces: AsyncIterable<Uint8Array>, length: number, at: number): AsyncGenerator<Uint8Array, void, void> {
    const { cipher, dataKey, size } = this.#key
    const blocks = (this.#blocks ??= new BlockDecryptor(cipher, dataKey, size, at))
    for await (const block of blocksOf(pieces, length)) {
      const offset = blocks.at
      const plain = blocks.decrypt(block)
      const wanted = sliceOfChunk(this.#span, offset, plain.length)
      if (wanted !== undefined) yield plain.subarray(wanted.from, wanted.to)
    }
  }
}
