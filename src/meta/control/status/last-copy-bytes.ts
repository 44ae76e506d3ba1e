/**
 * Measures the total size of chunks that have one replica left.
 *
 * Chunk sizes vary too much to use a mean, and disk scan entries have no length. Lengths are read on demand and cached,
 * since they never change. Other under-replicated chunks are sampled, which is exact when they are few.
 */

import type { RepairQueue } from '../../../core/repair/queue.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { RepairClass } from '../../../model/states.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

export interface LastCopySize {
  /** Total size of the last-replica chunks whose length is known. */
  readonly bytes: number
  /** True when all their lengths are known. */
  readonly exact: boolean
  /** All measured under-replicated chunks, of any class. */
  readonly short: MeasuredChunks
}

export interface MeasuredChunks {
  readonly chunks: number
  readonly bytes: number
}

/** The state of one measurement. */
interface Round {
  readonly known: ReadonlyMap<ChunkId, number>
  readonly lengths: Map<ChunkId, number>
  /** Remaining read budget. */
  reads: number
}

/** Maximum number of cached lengths. */
const knownMax = 65_536
/** Maximum reads per measurement. */
const readMax = 16_384
/** Per event-loop iteration: lengths read, and chunks looked up in the cache. */
const readAtOnce = 512
const sliceChunks = 4096
/** Up to this many chunks are looked up without yielding, so that the queue cannot change meanwhile. */
const atOnceMax = 16_384
/** Sample size for each other class. */
const othersMax = 1024

export class LastCopyBytes {
  readonly #context: LeaderContext
  readonly #queue: Pick<RepairQueue<never, unknown>, 'chunksOf' | 'count' | 'unlisted'>
  #lengths: ReadonlyMap<ChunkId, number> = new Map()

  constructor(context: LeaderContext, queue: Pick<RepairQueue<never, unknown>, 'chunksOf' | 'count' | 'unlisted'>) {
    this.#context = context
    this.#queue = queue
  }

  async measure(): Promise<LastCopySize> {
    const round = this.#round(readMax)
    const size = await this.#sum(round)
    // Repair continued during the reads. Sum again from the cache to get a consistent snapshot.
    const isSummedAgain = round.reads < readMax && this.#queue.count('last-copy') <= atOnceMax
    return isSummedAgain ? this.#sum(this.#round(0)) : size
  }

  #round(reads: number): Round {
    return { known: this.#lengths, lengths: new Map(), reads }
  }

  async #sum(round: Round): Promise<LastCopySize> {
    const count = this.#queue.count('last-copy')
    const last = await this.#measure('last-copy', knownMax, round)
    const atRisk = await this.#measure('at-risk', othersMax, round)
    const degraded = await this.#measure('degraded', othersMax, round)
    this.#lengths = round.lengths
    const short = {
      chunks: last.chunks + atRisk.chunks + degraded.chunks,
      bytes: last.bytes + atRisk.bytes + degraded.bytes,
    }
    return { bytes: last.bytes, exact: last.chunks === count && count === this.#queue.count('last-copy'), short }
  }

  /** Sums the first `limit` chunks of the class: those with a cached length, plus others within the read budget. */
  async #measure(of: RepairClass, limit: number, round: Round): Promise<MeasuredChunks> {
    const sum = { chunks: 0, bytes: 0 }
    const add = (chunk: ChunkId, length: number): void => {
      if (round.lengths.has(chunk)) return
      round.lengths.set(chunk, length)
      sum.chunks++
      sum.bytes += length
    }
    const unknown: ChunkId[] = []
    let seen = 0
    for (const chunk of this.#queue.chunksOf(of)) {
      const length = round.known.get(chunk)
      if (length !== undefined) add(chunk, length)
      else if (unknown.length < round.reads) unknown.push(chunk)
      if (++seen === limit) break
      if (seen % sliceChunks === 0 && this.#queue.count(of) > atOnceMax) await this.#context.turn()
    }
    round.reads -= unknown.length
    for (let at = 0; at < unknown.length; at += readAtOnce) {
      if (at > 0) await this.#context.turn()
      const page = unknown.slice(at, at + readAtOnce)
      const records = await this.#context.queries.chunks(page)
      // A chunk without a record was deleted meanwhile.
      for (const [i, chunk] of page.entries()) add(chunk, records[i]?.length ?? 0)
    }
    for (const { class: need, size, meanBytes } of this.#queue.unlisted.groups) {
      if (need !== of) continue
      sum.chunks += size
      sum.bytes += Math.round(size * meanBytes)
    }
    return sum
  }
}
