/**
 * Orders repair groups. Ready groups sort by class, attempts, age and id. Delayed and parked ones have their own heaps.
 *
 * Woken groups stay in the heap that they were parked in, so waking any number of them is O(1).
 */

import { IndexedHeap } from '../../base/heap.ts'
import { type ParkReason, type RepairClass, repairClasses } from '../../model/states.ts'
import type { RepairGroup, GroupFacts, GroupHeap, GroupState } from './group.ts'

/** Maximum number of woken heaps. Beyond it, the smallest is merged into the ready heap. */
const awakeMax = 8

export class GroupOrder<F> {
  readonly #waiting: GroupHeap<F> = new IndexedHeap((a, b) => a.readyMs - b.readyMs)
  readonly #ready: GroupHeap<F> = new IndexedHeap(inOrder<F>)
  #awake: GroupHeap<F>[] = []
  readonly #parked = new Map<ParkReason, GroupHeap<F>>()

  /** The next group. Undefined if all are delayed or parked. */
  get first(): RepairGroup<F> | undefined {
    if (this.#awake.some((heap) => heap.size === 0)) this.#awake = this.#awake.filter((heap) => heap.size > 0)
    let first = this.#ready.peek()?.key
    for (const heap of this.#awake) {
      const group = heap.peek()?.key
      if (group !== undefined && (first === undefined || inOrder(group, first) < 0)) first = group
    }
    return first
  }

  /** When the next delay ends, if any. */
  get nextMs(): number | undefined {
    return this.#waiting.peek()?.value.readyMs
  }

  /** Delays the group until its `readyMs`. */
  wait(group: RepairGroup<F>): void {
    this.#move(group, 'waiting', this.#waiting)
  }

  /** Makes the groups ready whose delay has ended. */
  promoteDue(nowMs: number): void {
    for (;;) {
      const group = this.#waiting.peek()?.key
      if (group === undefined || group.readyMs > nowMs) return
      this.#move(group, 'ready', this.#ready)
    }
  }

  park(group: RepairGroup<F>, reason: ParkReason): void {
    let parked = this.#parked.get(reason)
    if (parked === undefined) {
      parked = new IndexedHeap(inOrder<F>)
      this.#parked.set(reason, parked)
    }
    this.#move(group, reason, parked)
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
    for (let group = smallest?.peek()?.key; group !== undefined; group = smallest?.peek()?.key) {
      this.#move(group, 'ready', this.#ready)
    }
  }

  isParked(reason: ParkReason): boolean {
    return (this.#parked.get(reason)?.size ?? 0) > 0
  }

  /** A group of this class that is first among those parked for its reason. */
  parkedOf(of: RepairClass): RepairGroup<F> | undefined {
    for (const parked of this.#parked.values()) {
      const group = parked.peek()?.key
      if (group?.class === of) return group
    }
    return undefined
  }

  /** Reorders the group after its first chunk may have changed. */
  changed(group: RepairGroup<F>): void {
    group.heap?.set(group, group)
  }

  /** Removes the group from its heap. Call this before changing its class or time, and when it is empty. */
  leave(group: RepairGroup<F>): void {
    group.heap?.delete(group)
    group.heap = undefined
  }

  #move(group: RepairGroup<F>, state: GroupState, heap: GroupHeap<F>): void {
    this.leave(group)
    group.state = state
    group.heap = heap
    heap.set(group, group)
  }
}

/** By class, attempts and age. */
export function byRank(a: GroupFacts<unknown>, b: GroupFacts<unknown>): number {
  const byClass = a.class === b.class ? 0 : repairClasses.indexOf(a.class) - repairClasses.indexOf(b.class)
  return byClass || a.attempts - b.attempts || a.sinceMs - b.sinceMs
}

function inOrder<F>(a: RepairGroup<F>, b: RepairGroup<F>): number {
  return byRank(a, b) || a.first - b.first
}
