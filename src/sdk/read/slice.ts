/** Buffers the verified bytes of one slice of a download for its consumer. */

import type { StoreError } from '../../model/errors.ts'
import type { ByteBudget } from '../call/byte-budget.ts'

export class Slice {
  readonly #pieces: Uint8Array[] = []
  readonly #budget: ByteBudget
  /** Budget still held. It is released as pieces are consumed. */
  #held: number
  /** Total length of the slice. */
  readonly bytes: number
  /** Offset in the object. */
  readonly at: number
  #done = false
  #error: StoreError | undefined
  #wake: (() => void) | undefined

  /** Takes ownership of `held` bytes of the budget. */
  constructor(budget: ByteBudget, held: number, bytes: number, at: number) {
    this.#budget = budget
    this.#held = held
    this.bytes = bytes
    this.at = at
  }

  push(bytes: Uint8Array): void {
    this.#pieces.push(bytes)
    this.#wake?.()
  }

  finish(error: StoreError | undefined): void {
    this.#done = true
    this.#error = error
    this.#wake?.()
  }

  #giveBack(bytes: number): void {
    const back = Math.min(bytes, this.#held)
    this.#held -= back
    if (back > 0) this.#budget.release(back)
  }

  async *read(): AsyncGenerator<Uint8Array, void, void> {
    for (;;) {
      const piece = this.#pieces.shift()
      if (piece !== undefined) {
        this.#giveBack(piece.length)
        yield piece
      } else if (this.#done) {
        if (this.#error !== undefined) throw this.#error
        return
      } else {
        await new Promise<void>((resolve) => {
          this.#wake = resolve
        })
        this.#wake = undefined
      }
    }
  }

  /** Drops what was not read. */
  close(): void {
    this.#pieces.length = 0
    this.#giveBack(this.#held)
  }
}
