/**
 * Bounds the memory of chunks that are being gathered from streams. Nobody waits for it, so stalled bodies cannot starve
 * others: as it runs low, chunks get smaller.
 *
 * Invariant: the total is at most the budget plus `gatheredBytesMin` for each stream.
 */

import { limits } from '../../model/limits.ts'

export const gatheredBytesMin: number = 2 * limits.blockBytes
/** One chunk takes at most this share of what is free. */
const share = 1 / 8

export class GatherBudget {
  #free: number

  constructor(bytes: number) {
    this.#free = bytes
  }

  /** True if the next chunks may be smaller than wanted. */
  get isLow(): boolean {
    return this.#free * share < 1.5 * limits.chunkBytesDefault
  }

  /** Returns `wanted`, or a smaller whole number of blocks. Release that many bytes afterwards. */
  reserve(wanted: number): number {
    let bytes = wanted
    while (bytes > gatheredBytesMin && bytes > this.#free * share) {
      bytes = Math.max(gatheredBytesMin, Math.floor(bytes / 4 / limits.blockBytes) * limits.blockBytes)
    }
    this.#free -= bytes
    return bytes
  }

  release(bytes: number): void {
    this.#free += bytes
  }
}
