/** Chunks that need repair but are known only by their number. They count in the queue's totals, and never start. */

import type { RepairClass } from '../../model/states.ts'
import type { GroupFacts, GroupState, GroupView } from './group.ts'

/** No two have the same `kind`. */
export interface UnlistedGroup<F> extends GroupFacts<F> {
  readonly state: Exclude<GroupState, 'gone'>
  readonly meanBytes: number
  size: number
}

export class UnlistedGroups<F> {
  #byKind = new Map<string, UnlistedGroup<F> & GroupView<F>>()
  readonly #counts = new Map<RepairClass, number>()

  get isEmpty(): boolean {
    return this.#byKind.size === 0
  }

  /** Those with a chunk that is not queued. */
  get groups(): (UnlistedGroup<F> & GroupView<F>)[] {
    return [...this.#byKind.values()].filter(({ size }) => size > 0)
  }

  get(kind: string): UnlistedGroup<F> | undefined {
    return this.#byKind.get(kind)
  }

  count(of: RepairClass): number {
    return this.#counts.get(of) ?? 0
  }

  replace(groups: readonly UnlistedGroup<F>[]): void {
    this.#byKind = new Map(groups.map((group) => [group.kind, { ...group, chunks: () => [] }]))
    this.#counts.clear()
    for (const { class: need, size } of groups) this.#counts.set(need, this.count(need) + size)
  }

  /** This many chunks of the kind are in the queue, and must not count twice. */
  subtract(kind: string, chunks: number): void {
    const group = this.#byKind.get(kind)
    if (group === undefined) return
    const taken = Math.min(chunks, group.size)
    group.size -= taken
    this.#counts.set(group.class, this.count(group.class) - taken)
  }
}
