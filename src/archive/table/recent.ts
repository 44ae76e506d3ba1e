/** The memory cache of table readers, bounded by its number of entries. */

import { isDamage } from '../store/encrypted-files.ts'

/** The most recently used results of reading immutable files. Concurrent readers share one load. */
export class Recent<Value> {
  readonly #countMax: number
  readonly #loads = new Map<string, Promise<Value>>()
  #newest: string | undefined

  constructor(countMax: number) {
    this.#countMax = countMax
  }

  get(name: string, load: () => Promise<Value>): Promise<Value> {
    let found = this.#loads.get(name)
    if (found !== undefined && name === this.#newest) return found
    // Damage is remembered, so that a lost file is not requested again for each of its records.
    found ??= load().catch((error: unknown) => {
      if (!isDamage(error)) this.#loads.delete(name)
      throw error
    })
    this.#loads.delete(name)
    this.#loads.set(name, found)
    this.#newest = name
    if (this.#loads.size > this.#countMax) this.#loads.delete(this.#loads.keys().next().value as string)
    return found
  }
}
