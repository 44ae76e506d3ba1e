/**
 * Keeps a scan out of a cache. Entries that are never used again would still outlive the young generation, and
 * collecting them would be a large part of a small get.
 */

/** Misses in a row that count as a scan. */
const scanMisses = 1024
/** A scan still stores one entry in this many, so that a hit can end it. */
const sampling = 16

export class CacheAdmission {
  #misses = 0

  hit(): void {
    this.#misses = Math.max(0, Math.min(this.#misses, scanMisses) - sampling)
  }

  /** Records a miss. True if its entry should be stored. */
  admits(): boolean {
    return ++this.#misses <= scanMisses || this.#misses % sampling === 0
  }
}
