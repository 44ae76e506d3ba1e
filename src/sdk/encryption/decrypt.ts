/** Turns the stored bytes of an encrypted object into the plain text of a span. No byte leaves before its block's tag is checked. */

import { plainBlockBytes } from '../../core/object/encrypted-size.ts'
import { BlockDecryptor, type Cipher } from '../../core/object/encryption.ts'
import { type ChunkSlice, sliceOfChunk, type Span } from '../../core/object/range.ts'
import { limits } from '../../model/limits.ts'
import { discard, pieceMemory } from '../../wire/byte-pool.ts'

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

/** Cuts `length` bytes, which arrive in pieces, into blocks. */
class BlockCutter {
  #left: number
  /** A block that spans several pieces. */
  #partial: Uint8Array | undefined
  #filled = 0

  constructor(length: number) {
    this.#left = length
  }

  /** The bytes of earlier pieces that have not been part of a block. */
  get heldBytes(): number {
    return this.#filled
  }

  /** Each block is valid until the next is requested. */
  *blocksOf(piece: Uint8Array): Generator<Uint8Array, void, void> {
    for (let at = 0; at < piece.length;) {
      const blockBytes = Math.min(this.#left, limits.blockBytes)
      let block = piece.subarray(at, at + blockBytes - this.#filled)
      at += block.length
      if (block.length < blockBytes) {
        this.#partial ??= new Uint8Array(limits.blockBytes)
        this.#partial.set(block, this.#filled)
        this.#filled += block.length
        if (this.#filled < blockBytes) return
        block = this.#partial.subarray(0, blockBytes)
        this.#filled = 0
      }
      this.#left -= blockBytes
      yield block
    }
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
    const cutter = new BlockCutter(length)
    for await (const piece of pieces) {
      // One piece of plain text for each, because the consumer makes a system call for every piece.
      const out = pieceMemory.take(cutter.heldBytes + piece.length)
      let filled = 0
      for (const block of cutter.blocksOf(piece)) {
        const offset = blocks.at
        const plain = blocks.decrypt(block)
        const wanted = sliceOfChunk(this.#span, offset, plain.length)
        if (wanted === undefined) continue
        out.set(plain.subarray(wanted.from, wanted.to), filled)
        filled += wanted.to - wanted.from
        discard(plain)
      }
      pieceMemory.giveBack(piece)
      if (filled > 0) yield out.subarray(0, filled)
      else pieceMemory.giveBack(out)
    }
  }
}
