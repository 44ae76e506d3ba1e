/** A fixed-capacity FIFO queue in a circular array. The caller decides what to do when it is full. */

import { assert } from './assert.ts'

export class Ring<T> {
  readonly #slots: (T | undefined)[]
  #first = 0
  #length = 0

  constructor(capacity: number) {
    assert(Number.isInteger(capacity) && capacity > 0, 'ring capacity is a positive integer')
    this.#slots = Array.from<T | undefined>({ length: capacity })
  }

  get length(): number {
    return this.#length
  }

  get full(): boolean {
    return this.#length === this.#slots.length
  }

  /** Appends an item, or returns false when the ring is full. */
  push(item: T): boolean {
    if (this.full) return false
    this.#slots[(this.#first + this.#length) % this.#slots.length] = item
    this.#length++
    return true
  }

  shift(): T | undefined {
    if (this.#length === 0) return undefined
    const item = this.#slots[this.#first]
    this.#slots[this.#first] = undefined
    this.#first = (this.#first + 1) % this.#slots.length
    this.#length--
    return item
  }

  peek(): T | undefined {
    return this.#length === 0 ? undefined : this.#slots[this.#first]
  }

  /** All items, the oldest first. */
  items(): T[] {
    const end = this.#first + this.#length
    const over = end - this.#slots.length
    const items =
      over <= 0
        ? this.#slots.slice(this.#first, end)
        : [...this.#slots.slice(this.#first), ...this.#slots.slice(0, over)]
    return items as T[]
  }
}
