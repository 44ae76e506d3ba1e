/**
 * A repair group holds chunks with the same class, delay, age, attempts and replicas. One decision covers them all, so
 * a dead node's million chunks are delayed, parked or dropped in one step.
 *
 * The ids are a min-heap with lazy deletion. A removed id stays until it reaches the top, or until the heap is twice
 * its peak live size. The owner's `has` decides membership.
 */

import { assert } from '../../base/assert.ts'
import type { IndexedHeap } from '../../base/heap.ts'
import type { ChunkId } from '../../model/ids.ts'
import type { ParkReason, RepairClass } from '../../model/states.ts'

export interface GroupFacts<F> {
  readonly class: RepairClass
  readonly attempts: number
  readonly sinceMs: number
  readonly readyMs: number
  /** When the backoff of a failed copy ends. `readyMs` is later while the chunk also waits for a node. */
  readonly backoffMs?: number
  readonly facts: F
  /** Equal for chunks with equal `facts`. */
  readonly kind: string
}

/** `gone`: no chunk in the group needs repair any more. */
export type GroupState = 'waiting' | 'ready' | 'gone' | ParkReason

export interface GroupView<F> extends GroupFacts<F> {
  readonly state: GroupState
  readonly size: number
  chunks(): Iterable<ChunkId>
}

/** A heap of groups, each both key and value. */
export type GroupHeap<F> = IndexedHeap<RepairGroup<F>, RepairGroup<F>>

const spareIds = 64

export class RepairGroup<F> implements GroupView<F> {
  readonly attempts: number
  readonly backoffMs: number
  readonly sinceMs: number
  readonly facts: F
  readonly kind: string
  class: RepairClass
  readyMs: number
  state: GroupState = 'waiting'
  heap: GroupHeap<F> | undefined
  size = 0
  /** Its index in its class's `GroupList`. */
  position = 0
  #ids: ChunkId[] = []
  /** Peak size since the heap was last compacted. */
  #sizeMax = 0
  readonly #has: (chunk: ChunkId) => boolean

  constructor(from: GroupFacts<F>, has: (chunk: ChunkId, group: RepairGroup<F>) => boolean) {
    this.class = from.class
    this.attempts = from.attempts
    this.backoffMs = from.backoffMs ?? 0
    this.sinceMs = from.sinceMs
    this.readyMs = from.readyMs
    this.facts = from.facts
    this.kind = from.kind
    this.#has = (chunk) => has(chunk, this)
  }

  add(chunk: ChunkId): void {
    this.size++
    this.#sizeMax = Math.max(this.#sizeMax, this.size)
    if (this.#ids.length >= 2 * this.#sizeMax + spareIds) this.#compact()
    const ids = this.#ids
    let at = ids.push(chunk) - 1
    while (at > 0) {
      const above = (at - 1) >> 1
      if ((ids[above] as ChunkId) <= chunk) break
      ids[at] = ids[above] as ChunkId
      at = above
    }
    ids[at] = chunk
  }

  /** Call this once the owner's `has` returns false for a chunk. */
  removed(): void {
    this.size--
  }

  /** The lowest id; 0 when there is none. */
  get first(): ChunkId {
    for (;;) {
      const first = this.#ids[0]
      if (first === undefined) return 0
      if (this.#has(first)) return first
      this.#shift()
    }
  }

  /** An id from the back of the heap. 0 if the group is empty. */
  get last(): ChunkId {
    for (;;) {
      const last = this.#ids.at(-1)
      if (last === undefined) return 0
      if (this.#has(last)) return last
      this.#ids.pop()
    }
  }

  /** A chunk that was removed and added again may be yielded twice. */
  *chunks(): Generator<ChunkId> {
    for (const chunk of this.#ids) if (this.#has(chunk)) yield chunk
  }

  /** Approximate, because it includes lazily deleted ids. */
  countBelow(chunk: ChunkId): number {
    let count = 0
    for (const id of this.#ids) if (id < chunk) count++
    return Math.min(count, this.size)
  }

  /** Takes up to `count` ids from a `gone` group. Some may have been removed already. */
  takeRest(count: number): ChunkId[] {
    return this.#ids.splice(-count)
  }

  #compact(): void {
    const sorted = Float64Array.from(this.#ids.filter((chunk) => this.#has(chunk))).sort()
    // A sorted array is a valid heap.
    this.#ids = [...sorted].filter((chunk, i) => chunk !== sorted[i - 1])
    this.#sizeMax = this.size
  }

  #shift(): void {
    const ids = this.#ids
    const last = ids.pop()
    if (last === undefined || ids.length === 0) return
    let at = 0
    for (;;) {
      const left = 2 * at + 1
      if (left >= ids.length) break
      const below = left + 1 < ids.length && (ids[left + 1] as ChunkId) < (ids[left] as ChunkId) ? left + 1 : left
      if ((ids[below] as ChunkId) >= last) break
      ids[at] = ids[below] as ChunkId
      at = below
    }
    ids[at] = last
  }
}

/**
 * The groups of one class. All operations are O(1). A Set would have to skip its deleted entries to find an element.
 */
export class GroupList<F> {
  readonly #groups: RepairGroup<F>[] = []

  get size(): number {
    return this.#groups.length
  }

  /** A group from the back of the list. */
  get last(): RepairGroup<F> | undefined {
    return this.#groups.at(-1)
  }

  add(group: RepairGroup<F>): void {
    group.position = this.#groups.push(group) - 1
  }

  delete(group: RepairGroup<F>): void {
    assert(this.#groups[group.position] === group, 'a repair group is removed from its own class')
    const last = this.#groups.pop()
    if (last === undefined || last === group) return
    this.#groups[group.position] = last
    last.position = group.position
  }

  [Symbol.iterator](): IterableIterator<RepairGroup<F>> {
    return this.#groups.values()
  }
}
