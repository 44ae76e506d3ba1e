/** A FIFO queue as a doubly linked list, with O(1) removal from any position. The caller limits its length. */

/** An item's handle, returned by `push`. */
export interface QueueNode<T> {
  readonly item: T
  before: QueueNode<T> | undefined
  after: QueueNode<T> | undefined
  isQueued: boolean
}

export class LinkedQueue<T> {
  #first: QueueNode<T> | undefined
  #last: QueueNode<T> | undefined
  #length = 0

  get length(): number {
    return this.#length
  }

  push(item: T): QueueNode<T> {
    const node: QueueNode<T> = { item, before: this.#last, after: undefined, isQueued: true }
    if (this.#last === undefined) this.#first = node
    else this.#last.after = node
    this.#last = node
    this.#length++
    return node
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
  remove(node: QueueNode<T>): boolean {
    if (!node.isQueued) return false
    node.isQueued = false
    const { before, after } = node
    if (before === undefined) this.#first = after
    else before.after = after
    if (after === undefined) this.#last = before
    else after.before = before
    // Unlink the node, or a dead one in the old generation would keep its successors alive for a long time.
    node.before = undefined
    node.after = undefined
    this.#length--
    return true
  }
}
