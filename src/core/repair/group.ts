/**
 * Chunks that are alike for repair: the same class, wait, age and attempts, the same copies on the same disks. What can be
 * said of one of them can be said of all, so a million chunks of a dead node wait, start to wait for something else, or are
 * no longer needed in one step.
 *
 * The ids are a heap of plain numbers. One that was taken out stays in it until it comes up, or until as many such have
 * gathered as there ever were good ones: who is in is known by `has`, which the owner answers.
 */

import { assert } from '../../base/assert.ts'
import type { IndexedHeap } from '../../base/heap.ts'
import type { ChunkId } from '../../model/ids.ts'
import type { ParkReason, RepairClass } from '../../model/states.ts'

export interface LotFacts<F> {
  readonly class: RepairClass
  readonly attempts: number
  readonly sinceMs: number
  readonly readyMs: number
  readonly facts: F
  /** Equal for chunks whose `facts` say the same. */
  readonly kind: string
}

/** `gone`: nothing in it is needed any more. */
export type LotState = 'waiting' | 'ready' | 'gone' | ParkReason

/** A lot as others see it. */
export interface LotView<F> extends LotFacts<F> {
  readonly state: LotState
  readonly size: number
  chunks(): Iterable<ChunkId>
}

/** Lots in the order of their heap, each under itself. */
export type LotHeap<F> = IndexedHeap<Lot<F>, Lot<F>>

const spareIds = 64

export class Lot<F> implements LotView<F> {
  readonly attempts: number
  readonly sinceMs: number
  readonly facts: F
  readonly kind: string
  class: RepairClass
  readyMs: number
  state: LotState = 'waiting'
  /** The heap that it is in. */
  heap: LotHeap<F> | undefined
  size = 0
  /** Where it is in the lots of its class. */
  position = 0
  #ids: ChunkId[] = []
  /** Largest size since the ids were tidied. */
  #sizeMax = 0
  readonly #has: (chunk: ChunkId) => boolean

  constructor(from: LotFacts<F>, has: (chunk: ChunkId, lot: Lot<F>) => boolean) {
    this.class = from.class
    this.attempts = from.attempts
    this.sinceMs = from.sinceMs
    this.readyMs = from.readyMs
    this.facts = from.facts
    this.kind = from.kind
    this.#has = (chunk) => has(chunk, this)
  }

  add(chunk: ChunkId): void {
    this.size++
    this.#sizeMax = Math.max(this.#sizeMax, this.size)
    if (this.#ids.length >= 2 * this.#sizeMax + spareIds) this.#tidy()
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

  /** The owner's `has` says no from now on. */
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

  /** An id that is not among the first, unless there are few; 0 when there is none. */
  get late(): ChunkId {
    for (;;) {
      const last = this.#ids.at(-1)
      if (last === undefined) return 0
      if (this.#has(last)) return last
      this.#ids.pop()
    }
  }

  /** All that are in it; one that left it and came back may come twice. */
  *chunks(): Generator<ChunkId> {
    for (const chunk of this.#ids) if (this.#has(chunk)) yield chunk
  }

  /** About: ids that left it count until they come up. */
  countBelow(chunk: ChunkId): number {
    let count = 0
    for (const id of this.#ids) if (id < chunk) count++
    return Math.min(count, this.size)
  }

  /** Takes up to `count` ids out of a lot that is gone; some of them may have left it before. */
  takeRest(count: number): ChunkId[] {
    return this.#ids.splice(-count)
  }

  #tidy(): void {
    const sorted = Float64Array.from(this.#ids.filter((chunk) => this.#has(chunk))).sort()
    // Sorted is a heap, too.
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
 * The lots of a class. All changes cost the same however many there are, and so does `late`: a set walks over everything that ever left it
 * to find one.
 */
export class Lots<F> {
  readonly #lots: Lot<F>[] = []

  get size(): number {
    return this.#lots.length
  }

  /** One that is not among those that came first, unless there are few. */
  get late(): Lot<F> | undefined {
    return this.#lots.at(-1)
  }

  add(lot: Lot<F>): void {
    lot.position = this.#lots.push(lot) - 1
  }

  /** It must be in. */
  delete(lot: Lot<F>): void {
    assert(this.#lots[lot.position] === lot, 'a lot leaves the class that it is in')
    const last = this.#lots.pop()
    if (last === undefined || last === lot) return
    this.#lots[lot.position] = last
    last.position = lot.position
  }

  [Symbol.iterator](): IterableIterator<Lot<F>> {
    return this.#lots.values()
  }
}
