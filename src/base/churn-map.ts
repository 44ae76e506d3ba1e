/**
 * A Map and a Set for what comes and goes all the time: operations under way, timers of requests.
 *
 * Why: V8 replaces the table of a Map whenever as many entries came as it has places, and the old table keeps its entries and
 * points to the new one. Once one of them is in the old generation, every later one, and with it every entry, looks alive to
 * the collection of young objects: it copies them all, and marks the whole heap again and again to be rid of them. That was
 * a third of what a small get cost the client (bench/README.md). A new Map now and then is linked to none before it.
 *
 * Invariant: they behave as their models do, in the order of insertion too. But who adds entries while walking over them may
 * go on over what they held before.
 */

/** A new one after so many additions, or four times as many as it holds: copying what it holds is cheap then. */
const additionsMin = 256
const additionsPerEntry = 4

export class PassingMap<K, V> {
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

export class PassingSet<T> {
  readonly #items = new PassingMap<T, true>()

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
