/** Chunks that need repair but are known only by their number. They count in the queue's totals, and never start. */

import type { RepairClass } from '../../model/states.ts'
import type { GroupFacts, GroupState, GroupView } from './group.ts'
import type { ChunkId } from '../../model/ids.ts'

/** The groups of one `kind` differ in their class, and it is unknown which of them has a certain chunk. */
export interface UnlistedGroup<F> extends GroupFacts<F> {
  readonly state: Exclude<GroupState, 'gone'>
  readonly meanBytes: number
  /** Chunks that may be of this kind. */
  readonly candidates: readonly ChunkId[]
  size: number
}

export class UnlistedGroups<F> {
  readonly #byKind = new Map<string, (UnlistedGroup<F> & GroupView<F>)[]>()
  readonly #counts = new Map<RepairClass, number>()

  get isEmpty(): boolean {
    return this.#byKind.size === 0
  }

  /** Those with a chunk that is not queued. */
  get groups(): (UnlistedGroup<F> & GroupView<F>)[] {
    return [...this.#byKind.values()].flat().filter(({ size }) => size > 0)
  }

  get(kind: string): UnlistedGroup<F> | undefined {
    return this.#byKind.get(kind)?.[0]
  }

  count(of: RepairClass): number {
    return this.#counts.get(of) ?? 0
  }

  replace(groups: readonly UnlistedGroup<F>[]): void {
    this.#byKind.clear()
    this.#counts.clear()
    for (const group of groups) {
      this.#byKind.set(group.kind, [...(this.#byKind.get(group.kind) ?? []), { ...group, chunks: () => [] }])
      this.#counts.set(group.class, this.count(group.class) + group.size)
    }
  }

  /** This many chunks of the kind are in the queue with the class `of`, and must not count twice. */
  subtract(kind: string, of: RepairClass, chunks: number): void {
    let left = chunks
    for (const group of this.#byKind.get(kind)?.toSorted((a, b) => Number(b.class === of) - Number(a.class === of)) ??
      []) {
      const taken = Math.min(left, group.size)
      left -= taken
      group.size -= taken
      this.#counts.set(group.class, this.count(group.class) - taken)
    }
  }
}
