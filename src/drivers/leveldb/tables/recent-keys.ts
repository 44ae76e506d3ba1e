/** A Bloom filter over the keys that were written since the last flush. It has no false negatives. */

import { bloomStep } from './blocks.ts'

/** 2 MiB. The 150,000 keys between two flushes of small puts give one false positive in 20,000. */
const bits = 1 << 24
const probes = 3

function holds(words: Int32Array, hash: number): boolean {
  const step = bloomStep(hash)
  for (let probe = 0, next = hash; probe < probes; probe++, next = (next + step) | 0) {
    if (((words[(next & (bits - 1)) >>> 5] as number) & (1 << (next & 31))) === 0) return false
  }
  return true
}

export class RecentKeys {
  #newer: Int32Array | undefined
  /** The keys that a flush is moving into tables. */
  #older: Int32Array | undefined
  /** The hashes of each write that has not returned. No flush covers those. */
  readonly #writing = new Set<readonly number[]>()

  mayHold(hash: number): boolean {
    return (
      (this.#newer !== undefined && holds(this.#newer, hash)) || (this.#older !== undefined && holds(this.#older, hash))
    )
  }

  /** Call the returned function when the write has returned. */
  beginWrite(hashes: readonly number[]): () => void {
    this.#add(hashes)
    this.#writing.add(hashes)
    return () => void this.#writing.delete(hashes)
  }

  /** One flush at a time. After one that failed, the next covers only the keys of the failed one. */
  beginFlush(): void {
    if (this.#older !== undefined) return
    this.#older = this.#newer
    this.#newer = undefined
    for (const hashes of this.#writing) this.#add(hashes)
  }

  flushed(): void {
    this.#older = undefined
  }

  #add(hashes: readonly number[]): void {
    const words = (this.#newer ??= new Int32Array(bits / 32))
    for (const hash of hashes) {
      const step = bloomStep(hash)
      for (let probe = 0, next = hash; probe < probes; probe++, next = (next + step) | 0) {
        const at = (next & (bits - 1)) >>> 5
        words[at] = (words[at] as number) | (1 << (next & 31))
      }
    }
  }
}
