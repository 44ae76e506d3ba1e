/**
 * Orders repair groups. Ready groups sort by class, attempts, age and id. Delayed and parked ones have their own heaps.
 *
 * Woken groups stay in the heap that they were parked in, so waking any number of them is O(1).
 */

import { IndexedHeap } from '../../base/heap.ts'
import { type ParkReason, type RepairClass, repairClasses } from '../../model/states.ts'
import type { Lot, LotFacts, LotHeap, LotState } from './group.ts'

/** Maximum number of woken heaps. Beyond it, the smallest is merged into the ready heap. */
const awakeMax = 8

export class LotOrder<F> {
  readonly #waiting: LotHeap<F> = new IndexedHeap((a, b) => a.readyMs - b.readyMs)
  readonly #ready: LotHeap<F> = new IndexedHeap(inOrder<F>)
  #awake: LotHeap<F>[] = []
  readonly #parked = new Map<ParkReason, LotHeap<F>>()

  /** The next group. Undefined if all are delayed or parked. */
  get first(): Lot<F> | undefined {
    if (this.#awake.some((heap) => heap.size === 0)) this.#awake = this.#awake.filter((heap) => heap.size > 0)
    let first = this.#ready.peek()?.key
    for (const heap of this.#awake) {
      const lot = heap.peek()?.key
      if (lot !== undefined && (first === undefined || inOrder(lot, first) < 0)) first = lot
    }
    return first
  }

  /** When the next delay ends, if any. */
  get nextMs(): number | undefined {
    return this.#waiting.peek()?.value.readyMs
  }

  /** Delays the group until its `readyMs`. */
  wait(lot: Lot<F>): void {
    this.#move(lot, 'waiting', this.#waiting)
  }

  /** Makes the groups ready whose delay has ended. */
  ripen(nowMs: number): void {
    for (;;) {
      const lot = this.#waiting.peek()?.key
      if (lot === undefined || lot.readyMs > nowMs) return
      this.#move(lot, 'ready', this.#ready)
    }
  }

  park(lot: Lot<F>, reason: ParkReason): void {
    let parked = this.#parked.get(reason)
    if (parked === undefined) {
      parked = new IndexedHeap(inOrder<F>)
      this.#parked.set(reason, parked)
    }
    this.#move(lot, reason, parked)
  }

  /** Wakes all groups parked for the reason. */
  wake(reason: ParkReason): void {
    const parked = this.#parked.get(reason)
    if (parked === undefined || parked.size === 0) return
    this.#parked.delete(reason)
    this.#awake.push(parked)
    if (this.#awake.length <= awakeMax) return
    this.#awake.sort((a, b) => b.size - a.size)
    const smallest = this.#awake.pop()
    for (let lot = smallest?.peek()?.key; lot !== undefined; lot = smallest?.peek()?.key) {
      this.#move(lot, 'ready', this.#ready)
    }
  }

  isParked(reason: ParkReason): boolean {
    return (this.#parked.get(reason)?.size ?? 0) > 0
  }

  /** A group of this class that is first among those parked for its reason. */
  parkedOf(of: RepairClass): Lot<F> | undefined {
    for (const parked of this.#parked.values()) {
      const lot = parked.peek()?.key
      if (lot?.class === of) return lot
    }
    return undefined
  }

  /** Reorders the group after its first chunk may have changed. */
  changed(lot: Lot<F>): void {
    lot.heap?.set(lot, lot)
  }

  /** Removes the group from its heap. Call this before changing its class or time, and when it is empty. */
  leave(lot: Lot<F>): void {
    lot.heap?.delete(lot)
    lot.heap = undefined
  }

  #move(lot: Lot<F>, state: LotState, heap: LotHeap<F>): void {
    this.leave(lot)
    lot.state = state
    lot.heap = heap
    heap.set(lot, lot)
  }
}

/** By class, attempts and age. */
export function byRank(a: LotFacts<unknown>, b: LotFacts<unknown>): number {
  const byClass = a.class === b.class ? 0 : repairClasses.indexOf(a.class) - repairClasses.indexOf(b.class)
  return byClass || a.attempts - b.attempts || a.sinceMs - b.sinceMs
}

function inOrder<F>(a: Lot<F>, b: Lot<F>): number {
  return byRank(a, b) || a.first - b.first
}
