/**
 * A map with numeric keys, split into pages. A plain Map of a million entries blocks the event loop for tens of
 * milliseconds when it grows. Here no rehash is larger than a page.
 */

const pageKeys = 4096

export class PagedMap<V> {
  readonly #pages = new Map<number, Map<number, V>>()
  #size = 0

  get size(): number {
    return this.#size
  }

  get(key: number): V | undefined {
    return this.#pages.get(Math.floor(key / pageKeys))?.get(key)
  }

  set(key: number, value: V): void {
    const number = Math.floor(key / pageKeys)
    let page = this.#pages.get(number)
    if (page === undefined) {
      page = new Map()
      this.#pages.set(number, page)
    }
    const before = page.size
    page.set(key, value)
    this.#size += page.size - before
  }

  delete(key: number): boolean {
    const number = Math.floor(key / pageKeys)
    const page = this.#pages.get(number)
    if (page === undefined || !page.delete(key)) return false
    this.#size--
    if (page.size === 0) this.#pages.delete(number)
    return true
  }
}
