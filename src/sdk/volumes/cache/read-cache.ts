/**
 * Bounds the results of reads that the volumes of a client keep. It evicts the least recently used.
 *
 * Invariant: a buffer returns to the pool only when its entry is dropped and has no user.
 */

import { ChurnSet } from '../../../base/churn-map.ts'
import { pieceMemory } from '../../../wire/byte-pool.ts'

/** The memory of an entry, without its data. */
const entryBytes = 512

/** The result of one read, which may still be running. A read that fails drops its entry. */
export class CachedRead {
  readonly #reading: Promise<Uint8Array>
  #onDrop: (() => void) | undefined
  #users = 0
  /** Set once the read is done. Valid only until the next `await`. */
  bytes: Uint8Array | undefined

  constructor(reading: Promise<Uint8Array>, onDrop: () => void) {
    this.#reading = reading
    this.#onDrop = onDrop
    this.use((bytes) => void (this.bytes = bytes)).catch(() => this.drop())
  }

  /** The bytes stay valid until `work` has settled. Call it only before the entry is dropped. */
  async use(work: (bytes: Uint8Array) => void | Promise<void>): Promise<void> {
    this.#users++
    try {
      await work(await this.#reading)
    } finally {
      this.#users--
      this.#recycle()
    }
  }

  /** Drops an unused entry, and gives its buffer to the caller. */
  take(): Promise<Uint8Array> {
    this.#users++
    this.drop()
    return this.#reading
  }

  drop(): void {
    this.#onDrop?.()
    this.#onDrop = undefined
    this.#recycle()
  }

  #recycle(): void {
    if (this.#onDrop !== undefined || this.#users > 0 || this.bytes === undefined) return
    pieceMemory.giveBack(this.bytes)
    this.bytes = undefined
  }
}

export class ReadCache {
  readonly #bytesMax: number
  /** From the least recently used. */
  readonly #entries = new ChurnSet<CachedRead>()
  #bytes = 0
  #loadingBytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** An eviction does not stop a read. Reads that no request waits for therefore need a bound of their own. */
  get mayPrefetch(): boolean {
    return this.#loadingBytes < this.#bytesMax / 2
  }

  /** `onDrop` runs once, and not before this call has returned. */
  add(length: number, reading: Promise<Uint8Array>, onDrop: () => void): CachedRead {
    const bytes = entryBytes + length
    this.#bytes += bytes
    for (const oldest of this.#entries) {
      if (this.#bytes <= this.#bytesMax) break
      oldest.drop()
    }
    this.#loadingBytes += bytes
    const loaded = (): void => void (this.#loadingBytes -= bytes)
    reading.then(loaded, loaded)
    const entry: CachedRead = new CachedRead(reading, () => {
      this.#entries.delete(entry)
      this.#bytes -= bytes
      onDrop()
    })
    this.#entries.add(entry)
    return entry
  }

  touch(entry: CachedRead): void {
    if (this.#entries.delete(entry)) this.#entries.add(entry)
  }
}
