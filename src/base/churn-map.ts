/**
 * A Map and a Set for short-lived entries, such as pending operations.
 *
 * When V8 rehashes a Map, the old table keeps its entries and points to the new one. Once one table is in the old
 * generation, the scavenger sees all later tables and their entries as live, which forces repeated full collections.
 * That was a third of a small get's client cost. Periodically copying to a new Map breaks the chain.
 *
 * They behave like Map and Set, including insertion order, except that an iteration may miss changes after an
 * insertion.
 */

/** Copy after this many insertions, or four times the size if that is more, which amortizes the cost. */
const additionsMin = 256
const additionsPerEntry = 4

export class ChurnMap<K, V> {
  #entries = new Map<K, V>()
  #additionsLeft = additionsMin

  get size(): number {
    return this.#entries.size
  }

  get(key: K): V | undefined {
    return this.#entries.get(key)
  }

  has(key: K): boolean {
    return this.#entries.has(key)
  }

  set(key: K, value: V): void {
    if (this.#additionsLeft-- === 0) {
      this.#entries = new Map(this.#entries)
      this.#additionsLeft = Math.max(additionsMin, additionsPerEntry * this.#entries.size)
    }
    this.#entries.set(key, value)
  }

  delete(key: K): boolean {
    return this.#entries.delete(key)
  }

  clear(): void {
    this.#entries = new Map()
  }

  keys(): IterableIterator<K> {
    return this.#entries.keys()
  }

  values(): IterableIterator<V> {
    return this.#entries.values()
  }

  [Symbol.iterator](): IterableIterator<[K, V]> {
    return this.#entries.entries()
  }
}

export class ChurnSet<T> {
  readonly #items = new ChurnMap<T, true>()

  get size(): number {
    return this.#items.size
  }

  has(item: T): boolean {
    return this.#items.has(item)
  }

  add(item: T): void {
    this.#items.set(item, true)
  }

  delete(item: T): boolean {
    return this.#items.delete(item)
  }

  clear(): void {
    this.#items.clear()
  }

  [Symbol.iterator](): IterableIterator<T> {
    return this.#items.keys()
  }
}
