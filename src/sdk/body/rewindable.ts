/**
 * Lets a stream start over while at most its first chunk was read. A put learns that its bucket requires encryption only
 * when meta refuses it, and a stream cannot be opened twice.
 */

import type { ChunkSource, Piece } from '../write/body.ts'

export class Rewindable {
  readonly #source: ChunkSource
  #first: Piece | undefined
  /** The upload is done with the first chunk's memory. */
  #isRecycled = false
  #chunks = 0
  #isReading = false

  constructor(source: ChunkSource) {
    this.#source = source
  }

  async next(): Promise<Piece | undefined> {
    this.#isReading = true
    const piece = await this.#source.next()
    this.#isReading = false
    if (piece === undefined) return undefined
    if (this.#chunks++ > 0) {
      this.drop()
      return piece
    }
    this.#first = piece
    const recycle = (): void => {
      if (this.#first === undefined) piece.recycle()
      else this.#isRecycled = true
    }
    return { bytes: piece.bytes, recycle }
  }

  get canRewind(): boolean {
    return this.#chunks <= 1 && !this.#isReading
  }

  /** The whole stream again. Each piece is valid until the next is requested. */
  async *rewind(): AsyncGenerator<Uint8Array, void, void> {
    if (this.#first !== undefined) yield this.#first.bytes
    for (let piece = await this.#source.next(); piece !== undefined; piece = await this.#source.next()) {
      yield piece.bytes
      piece.recycle()
    }
  }

  /** Gives up the first chunk. */
  drop(): void {
    if (this.#isRecycled) this.#first?.recycle()
    this.#first = undefined
  }
}
