/**
 * Limits concurrent copies: cluster-wide, per source node and per target node.
 *
 * The limits are higher for small chunks, whose cost is mostly seeks, syncs and round trips. A target earns each extra slot
 * with a successful copy, so an unresponsive node holds no more than the base limit.
 */

import { assert } from '../../base/assert.ts'
import type { NodeId } from '../../model/ids.ts'

export interface RepairSlots {
  /** The cluster-wide limit for large chunks. */
  readonly copiesMax: number
  /** The limit per source node, and per target node. */
  readonly copiesPerNode: number
}

export interface CopyPlan {
  readonly source: NodeId
  readonly target: NodeId
}

/** Maximum number of small copies per slot. */
const timesMax = 16

/** Up to four copies share the bytes of a default chunk. More share only 1 MiB, because each may need a connection. */
function copiesPerSlot(bytes: number): number {
  const fitting = (room: number, most: number): number => Math.min(most, Math.floor(room / Math.max(1, bytes)))
  return Math.max(1, fitting(4 * 1024 * 1024, 4), fitting(1024 * 1024, timesMax))
}

export interface SlotView {
  sourceFree(node: NodeId): boolean
  targetFree(node: NodeId): boolean
  /** Nodes without a free target slot; at most `copiesMax`. */
  readonly busyTargets: readonly NodeId[]
}

export class Slots implements SlotView {
  readonly #limits: RepairSlots
  readonly #sources = new Map<NodeId, number>()
  readonly #targets = new Map<NodeId, number>()
  readonly #busyTargets = new Set<NodeId>()
  /** Consecutive successful copies per target, capped. */
  readonly #made = new Map<NodeId, number>()
  #taken = 0
  #times = 1

  constructor(limits: RepairSlots) {
    this.#limits = limits
  }

  get free(): boolean {
    return this.#taken < this.#limits.copiesMax * this.#times
  }

  /** Sets the expected chunk size. Running copies continue even if the limit drops. */
  expect(bytes: number): void {
    const times = copiesPerSlot(bytes)
    if (times === this.#times) return
    this.#times = times
    this.#busyTargets.clear()
    for (const node of this.#targets.keys()) if (!this.targetFree(node)) this.#busyTargets.add(node)
  }

  sourceFree(node: NodeId): boolean {
    return (this.#sources.get(node) ?? 0) < this.#limits.copiesPerNode * this.#times
  }

  targetFree(node: NodeId): boolean {
    const { copiesPerNode } = this.#limits
    const most = Math.min(copiesPerNode * this.#times, copiesPerNode + (this.#made.get(node) ?? 0))
    return (this.#targets.get(node) ?? 0) < most
  }

  get busyTargets(): readonly NodeId[] {
    return [...this.#busyTargets]
  }

  take({ source, target }: CopyPlan): void {
    assert(this.free && this.sourceFree(source) && this.targetFree(target), 'a copy starts only with free slots')
    this.#taken++
    this.#sources.set(source, (this.#sources.get(source) ?? 0) + 1)
    this.#targets.set(target, (this.#targets.get(target) ?? 0) + 1)
    if (!this.targetFree(target)) this.#busyTargets.add(target)
  }

  /** `made`: the copy succeeded. */
  release({ source, target }: CopyPlan, made: boolean): void {
    if (!made) this.#made.delete(target)
    else this.#made.set(target, Math.min(this.#limits.copiesPerNode * timesMax, (this.#made.get(target) ?? 0) + 1))
    this.#taken--
    less(this.#sources, source)
    less(this.#targets, target)
    if (this.targetFree(target)) this.#busyTargets.delete(target)
    else this.#busyTargets.add(target)
  }
}

function less(slots: Map<NodeId, number>, node: NodeId): void {
  const count = (slots.get(node) ?? 0) - 1
  assert(count >= 0, 'a released slot was taken')
  if (count === 0) slots.delete(node)
  else slots.set(node, count)
}
