/**
 * Which lot comes next: those whose wait is over by class, attempts, age and id; beside them those that wait for their time, and those
 * that are parked, by reason.
 *
 * What woke up stays in the heap that it was parked in, so that to wake a million of them costs as much as one.
 */

import { IndexedHeap } from '../../base/heap.ts'
import { type ParkReason, type RepairClass, repairClasses } from '../../model/states.ts'
import type { Lot, LotFacts, LotHeap, LotState } from './group.ts'

/** Heaps of lots that woke up; the smallest is poured into that of the others when there are more. */
const awakeMax = 8

export class LotOrder<F> {
  readonly #waiting: LotHeap<F> = new IndexedHeap((a, b) => a.readyMs - b.readyMs)
  readonly #ready: LotHeap<F> = new IndexedHeap(inOrder<F>)
  #awake: LotHeap<F>[] = []
  readonly #parked = new Map<ParkReason, LotHeap<F>>()

  /** The lot that comes next; undefined when all wait or are parked. */
  get first(): Lot<F> | undefined {
    if (this.#awake.some((heap) => heap.size === 0)) this.#awake = this.#awake.filter((heap) => heap.size > 0)
    let first = this.#ready.peek()?.key
    for (const heap of this.#awake) {
      const lot = heap.peek()?.key
      if (lot !== undefined && (first === undefined || inOrder(lot, first) < 0)) first = lot
    }
    return first
  }

  /** When the next wait is over; undefined when none waits. */
  get nextMs(): number | undefined {
    return this.#waiting.peek()?.value.readyMs
  }

  /** The lot comes up when its time has come. */
  wait(lot: Lot<F>): void {
    this.#move(lot, 'waiting', this.#waiting)
  }

  /** The waits that are over by now end. */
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

  /** What is parked for the reason comes up again, in its order. */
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

  /** A parked lot of the class that comes first among those parked for its reason. */
  parkedOf(of: RepairClass): Lot<F> | undefined {
    for (const parked of this.#parked.values()) {
      const lot = parked.peek()?.key
      if (lot?.class === of) return lot
    }
    return undefined
  }

  /** The first chunk of the lot may be another one. */
  changed(lot: Lot<F>): void {
    lot.heap?.set(lot, lot)
  }

  /** The lot is in no order any more: before its class or its time changes, and when it is empty. */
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
