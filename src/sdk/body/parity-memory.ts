/**
 * Bounds the parity of a client's unfinished stripes.
 *
 * A stripe that needs more of its body holds its parity for as long as that body stalls, so no put waits for such memory.
 * A stripe whose bytes are all in hand ends soon, and has memory of its own that is worth a wait.
 */

import { limits } from '../../model/limits.ts'
import { ByteBudget } from '../call/byte-budget.ts'

const inHandBytesMax = 32 * 1024 * 1024

export class ParityMemory {
  readonly #inHand = new ByteBudget(inHandBytesMax)
  #free: number

  constructor(bytes: number) {
    this.#free = bytes
  }

  /** True if a stripe of whole chunks with `m` parity members does not fit. */
  isLow(m: number): boolean {
    return this.#free < m * limits.chunkBytesDefault
  }

  /** Resolves to the function that releases the bytes, or to undefined if there are too few. */
  async reserve(bytes: number, isInHand: boolean, signal: AbortSignal): Promise<(() => void) | undefined> {
    if (isInHand) {
      await this.#inHand.take(bytes, signal)
      return () => this.#inHand.release(bytes)
    }
    if (bytes > this.#free) return undefined
    this.#free -= bytes
    return () => void (this.#free += bytes)
  }
}
