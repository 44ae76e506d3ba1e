/** A FIFO queue as a doubly linked list, with O(1) removal from any position. The caller limits its length. */

/** An item's handle, returned by `push`. */
export interface Place<T> {
  readonly item: T
  before: Place<T> | undefined
  after: Place<T> | undefined
  waits: boolean
}

export class Line<T> {
  #first: Place<T> | undefined
  #last: Place<T> | undefined
  #length = 0

  get length(): number {
    return this.#length
  }

  push(item: T): Place<T> {
    const place: Place<T> = { item, before: this.#last, after: undefined, waits: true }
    if (this.#last === undefined) this.#first = place
    else this.#last.after = place
    this.#last = place
    this.#length++
    return place
  }

  peek(): T | undefined {
    return this.#first?.item
  }

  shift(): T | undefined {
    const first = this.#first
    if (first === undefined) return undefined
    this.remove(first)
    return first.item
  }

  /** Removes an item of this queue; false if it was already removed. */
  remove(place: Place<T>): boolean {
    if (!place.waits) return false
    place.waits = false
    const { before, after } = place
    if (before === undefined) this.#first = after
    else before.after = after
    if (after === undefined) this.#last = before
    else after.before = before
    // Unlink the node, or a dead one in the old generation would keep its successors alive for a long time.
    place.before = undefined
    place.after = undefined
    this.#length--
    return true
  }
}
