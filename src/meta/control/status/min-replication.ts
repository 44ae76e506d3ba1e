/**
 * The least copies that are wanted of any chunk which some object needs: it says how many nodes may be lost.
 *
 * Every chunk that is seen stands for its number, as far as there is room. Whether it is still needed is looked up when somebody asks:
 * the chunks of a deleted object keep their records until the grace is over. Of a number that more chunks have than are remembered it is
 * not known when the last one goes: it counts on, which promises too little and never too much.
 */

import type { ChunkId } from '../../../model/ids.ts'
import { discardedOf } from '../repair/discarded.ts'
import type { Term } from '../runtime/leader-context.ts'

/** Remembered of each number. */
const chunksMax = 16_384
/** Looked up at once: few at first, for nearly always the first one is needed. */
const pageFirst = 4
const pageMax = 512

interface Group {
  readonly chunks: Set<ChunkId>
  leftOut: boolean
}

export class LeastWanted {
  readonly #term: Pick<Term, 'queries'>
  readonly #max: number
  readonly #groups = new Map<number, Group>()

  constructor(term: Pick<Term, 'queries'>, max = chunksMax) {
    this.#term = term
    this.#max = max
  }

  /** `wanted` copies are wanted of the chunk. */
  saw(chunk: ChunkId, wanted: number): void {
    let group = this.#groups.get(wanted)
    if (group === undefined) {
      group = { chunks: new Set(), leftOut: false }
      this.#groups.set(wanted, group)
    }
    if (group.chunks.size < this.#max) group.chunks.add(chunk)
    else if (!group.leftOut && !group.chunks.has(chunk)) group.leftOut = true
  }

  /** Nothing needs the chunk any more. */
  forget(chunk: ChunkId): void {
    for (const { chunks } of this.#groups.values()) chunks.delete(chunk)
  }

  /** Undefined when no chunk is needed. */
  async find(): Promise<number | undefined> {
    for (const wanted of [...this.#groups.keys()].sort((a, b) => a - b)) {
      const group = this.#groups.get(wanted)
      if (group !== undefined && (await this.#isNeeded(group))) return wanted
    }
    return undefined
  }

  /** The largest number of copies above `floor` that a needed chunk wants; undefined when there is none. */
  async mostAbove(floor: number): Promise<number | undefined> {
    for (const [wanted, group] of [...this.#groups].sort(([a], [b]) => b - a)) {
      if (wanted > floor && (await this.#isNeeded(group))) return wanted
    }
    return undefined
  }

  async #isNeeded({ chunks, leftOut }: Group): Promise<boolean> {
    const { queries } = this.#term
    for (let limit = pageFirst; chunks.size > 0; limit = Math.min(pageMax, 2 * limit)) {
      const page = firstOf(chunks, limit)
      const records = await queries.chunks(page)
      const discarded = await discardedOf(
        queries,
        page.map((chunk, i) => ({ chunk, record: records[i] })),
      )
      for (const chunk of discarded) chunks.delete(chunk)
      if (discarded.size < page.length) return true
    }
    return leftOut
  }
}

function firstOf(chunks: ReadonlySet<ChunkId>, limit: number): ChunkId[] {
  const first: ChunkId[] = []
  for (const chunk of chunks) if (first.push(chunk) === limit) break
  return first
}
