/**
 * Tracks the lowest replication factor of any referenced chunk, which determines how many nodes may be lost.
 *
 * Each factor keeps a limited set of chunks. Their references are checked on demand, because a deleted object's chunks
 * keep their records until the grace period ends. A factor whose set overflowed counts as in use for the rest of the
 * term. That can understate the fault tolerance, but never overstates it.
 * The placement counts give the factors of the chunks that no scan has met.
 */

import type { ChunkId } from '../../../model/ids.ts'
import { discardedOf } from '../repair/discarded.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { sampleOf } from '../summaries/samples.ts'
import type { Summaries } from '../summaries/summaries.ts'

/** Chunks remembered per replication factor. */
const chunksMax = 16_384
/** The first page is small, because the first chunk is nearly always referenced. */
const pageFirst = 4
const pageMax = 512

interface Group {
  readonly chunks: Set<ChunkId>
  leftOut: boolean
}

/** New chunks are seen at once, so older counts can only keep a factor for longer. */
const countsAgeMs = 10_000
/** A factor with more placements or chunks is in use. Otherwise its chunks may all belong to deleted objects. */
const sampledMax = 8
const sampleEntries = 64

export async function countedFactors(context: LeaderContext, summaries: Summaries): Promise<number[]> {
  const counts = summaries.areUsed ? await summaries.counts(countsAgeMs) : undefined
  if (counts === undefined) return []
  const factors = new Set(counts.stripes.map(({ m }) => m + 1))
  const replicated = counts.chunks.filter(({ use }) => use === 'replicated')
  for (const wanted of new Set(replicated.map(({ copies }) => copies))) {
    const own = replicated.filter(({ copies }) => copies === wanted)
    let isUsed = own.length > sampledMax || own.reduce((sum, { count }) => sum + count, 0) > sampleEntries
    for (const one of own) isUsed ||= (await sampleOf(context.queries, one, sampleEntries)).discarded < one.count
    if (isUsed) factors.add(wanted)
  }
  return [...factors]
}

export class MinReplicationFactor {
  readonly #context: Pick<LeaderContext, 'queries'>
  readonly #max: number
  readonly #groups = new Map<number, Group>()
  readonly #counted: () => Promise<number[]>

  constructor(context: Pick<LeaderContext, 'queries'>, max = chunksMax, counted = async (): Promise<number[]> => []) {
    this.#counted = counted
    this.#context = context
    this.#max = max
  }

  saw(chunk: ChunkId, wanted: number): void {
    let group = this.#groups.get(wanted)
    if (group === undefined) {
      group = { chunks: new Set(), leftOut: false }
      this.#groups.set(wanted, group)
    }
    if (group.chunks.size < this.#max) group.chunks.add(chunk)
    else if (!group.leftOut && !group.chunks.has(chunk)) group.leftOut = true
  }

  /** A member of a stripe with m parity chunks survives as many failures as a chunk with m + 1 replicas. */
  sawMember(chunk: ChunkId, m: number): void {
    if (this.#groups.get(m + 1)?.chunks.has(chunk) === true) return
    this.forget(chunk)
    this.saw(chunk, m + 1)
  }

  forget(chunk: ChunkId): void {
    for (const { chunks } of this.#groups.values()) chunks.delete(chunk)
  }

  /** The caller must scan all disks again. */
  clear(): void {
    this.#groups.clear()
  }

  /** Undefined when no chunk is referenced. */
  find(): Promise<number | undefined> {
    return this.#firstInUse(0, (a, b) => a - b)
  }

  /** The highest replication factor above `floor` of any referenced chunk, if there is one. */
  mostAbove(floor: number): Promise<number | undefined> {
    return this.#firstInUse(floor, (a, b) => b - a)
  }

  async #firstInUse(floor: number, order: (a: number, b: number) => number): Promise<number | undefined> {
    const counted = await this.#counted()
    for (const wanted of [...counted, ...this.#groups.keys()].filter((one) => one > floor).sort(order)) {
      const group = this.#groups.get(wanted)
      if (counted.includes(wanted) || (group !== undefined && (await this.#isNeeded(group)))) return wanted
    }
    return undefined
  }

  async #isNeeded({ chunks, leftOut }: Group): Promise<boolean> {
    const { queries } = this.#context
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
