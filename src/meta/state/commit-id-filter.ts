/**
 * A Bloom filter over the commit ids with a stored outcome. It spares every member a store lookup for almost every put.
 *
 * Ids already in the store are loaded after a thousand lookups; until then nothing is ruled out. The random id is its
 * own hash, so badly chosen ids only cause more lookups.
 *
 * Invariants: no false negatives. Memory is 2.5 MiB, plus 2 MiB until the loaded ids age out. The state evicts outcomes
 * in write order and keeps at most `outcomesMax`, so older ids can be dropped here.
 */

import { getU32 } from '../../base/bytes.ts'
import { outcomesMax } from '../../core/meta/objects/outcomes.ts'

/** Ids per generation. The current one and `generationsKept` full ones cover more than the state keeps. */
const generationIds = 1 << 18
const generationsKept: number = Math.ceil((outcomesMax + 1) / generationIds)
/** 16 bits per id, four of them set, give one false positive in 400. */
const bitsPerId = 16
/** Prefix byte, then the id's four words. */
const keyBytes = 17
const wordsAt = [1, 5, 9, 13] as const

class Bits {
  readonly #words: Uint32Array
  readonly #mask: number
  size = 0

  /** `ids` is the capacity, a power of two. */
  constructor(ids: number) {
    this.#words = new Uint32Array((ids * bitsPerId) / 32)
    this.#mask = ids * bitsPerId - 1
  }

  add(key: Uint8Array): void {
    for (const at of wordsAt) {
      const bit = getU32(key, at) & this.#mask
      this.#words[bit >>> 5] = (this.#words[bit >>> 5] as number) | (1 << (bit & 31))
    }
    this.size++
  }

  mayHave(key: Uint8Array): boolean {
    for (const at of wordsAt) {
      const bit = getU32(key, at) & this.#mask
      if (((this.#words[bit >>> 5] as number) & (1 << (bit & 31))) === 0) return false
    }
    return true
  }
}

/** Lookups before the stored ids are loaded. */
const lookupsBeforeLoad = 1000

export class CommitIdFilter {
  readonly #read: () => AsyncIterable<{ readonly key: Uint8Array }>
  readonly #onFailure: (error: unknown) => void
  #loading: Promise<void> | undefined
  #stopped = false
  #lookups = 0
  /** Newest first. */
  #generations: Bits[] = []
  /** Ids loaded from the store; undefined until loading is complete. */
  #earlier: Bits | undefined
  #complete = false
  /** Outcomes written since loading. */
  #since = 0

  /** `read` scans the stored outcomes. `empty` is true if there are none now. */
  constructor(
    read: () => AsyncIterable<{ readonly key: Uint8Array }>,
    empty: boolean,
    onFailure: (error: unknown) => void,
  ) {
    this.#read = read
    this.#complete = empty
    this.#onFailure = onFailure
  }

  /** False only if the state certainly has no outcome record under `key`. */
  mayHold(key: Uint8Array): boolean {
    if (!this.#complete) {
      if (++this.#lookups === lookupsBeforeLoad) this.#loading = this.#load().catch(this.#onFailure)
      return true
    }
    if (key.length !== keyBytes) return true
    if (this.#earlier?.mayHave(key) === true) return true
    for (const generation of this.#generations) if (generation.mayHave(key)) return true
    return false
  }

  /** Adds the key of a new outcome. */
  wrote(key: Uint8Array): void {
    let newest = this.#generations[0]
    if (newest === undefined || newest.size === generationIds) {
      newest = new Bits(generationIds)
      this.#generations = [newest, ...this.#generations.slice(0, generationsKept)]
    }
    newest.add(key)
    if (this.#earlier !== undefined && ++this.#since > outcomesMax) this.#earlier = undefined
  }

  async #load(): Promise<void> {
    const earlier = new Bits(1 << Math.ceil(Math.log2(outcomesMax)))
    for await (const { key } of this.#read()) {
      if (this.#stopped) return
      earlier.add(key)
    }
    this.#earlier = earlier
    this.#complete = true
  }

  /** Cancels loading and waits for it to end. */
  async stop(): Promise<void> {
    this.#stopped = true
    await this.#loading
  }
}
