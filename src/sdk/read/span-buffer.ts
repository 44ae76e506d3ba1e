/** The result of a read into one buffer. */

import { pieceMemory } from '../../wire/byte-pool.ts'

export class SpanBuffer {
  readonly #length: number
  #bytes: Uint8Array | undefined

  /** Without `bytes`, the result may be a buffer of `pieceMemory`. */
  constructor(length: number, bytes?: Uint8Array) {
    this.#length = length
    this.#bytes = bytes
  }

  get bytes(): Uint8Array {
    return (this.#bytes ??= pieceMemory.take(this.#length))
  }

  /** Takes over `piece`. If it is the whole span and keeps no larger buffer alive, it becomes the result without a copy. */
  place(piece: Uint8Array, at: number): void {
    const isWhole = piece.length === this.#length && piece.buffer.byteLength === this.#length
    if (isWhole && this.#bytes === undefined) this.#bytes = piece
    else {
      this.bytes.set(piece, at)
      pieceMemory.giveBack(piece)
    }
  }
}
