/**
 * How many bytes the chunks at one copy have. Chunks differ too much in size for a mean to tell it, and the entries that a disk's walk
 * finds do not carry lengths: they are read when somebody asks. A chunk never changes its length, so each is read once. Of the others that
 * are short some are measured: that is all of them where a mean would say little, because they are few.
 */

import type { RepairQueue } from '../../../core/repair/queue.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { RepairClass } from '../../../model/states.ts'
import type { Term } from '../runtime/leader-context.ts'

export interface LastCopySize {
  /** Of those at one copy whose length is known. */
  readonly bytes: number
  /** True when these are all. */
  readonly exact: boolean
  /** All whose length is known, whatever they have left. */
  readonly short: MeasuredChunks
}

export interface MeasuredChunks {
  readonly chunks: number
  readonly bytes: number
}

/** One answer in the making. */
interface Round {
  readonly known: ReadonlyMap<ChunkId, number>
  readonly lengths: Map<ChunkId, number>
  /** Lengths that may still be read. */
  reads: number
}

/** Lengths that are kept. */
const knownMax = 65_536
/** Lengths read for one question. */
const readMax = 16_384
/** In one turn of the event loop: lengths that are read, and chunks that are looked up. */
const readAtOnce = 512
const sliceChunks = 4096
/** So many are looked up without a pause, in which the queue would change. */
const atOnceMax = 16_384
/** Chunks of each other class that are measured. */
const othersMax = 1024

export class LastCopyBytes {
  readonly #term: Term
  readonly #queue: Pick<RepairQueue<never, unknown>, 'chunksOf' | 'count'>
  #lengths: ReadonlyMap<ChunkId, number> = new Map()

  constructor(term: Term, queue: Pick<RepairQueue<never, unknown>, 'chunksOf' | 'count'>) {
    this.#term = term
    this.#queue = queue
  }

  async measure(): Promise<LastCopySize> {
    const round = this.#round(readMax)
    const size = await this.#sum(round)
    // Repair went on while lengths were read: what is known now is summed again, as of one moment.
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
    const short = { chunks: round.lengths.size, bytes: last.bytes + atRisk.bytes + degraded.bytes }
    return { bytes: last.bytes, exact: last.chunks === count && count === this.#queue.count('last-copy'), short }
  }

  /** Of the first `limit` chunks of the class: all whose length is known, and as many others as may still be read. */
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
      if (seen % sliceChunks === 0 && this.#queue.count(of) > atOnceMax) await this.#term.turn()
    }
    round.reads -= unknown.length
    for (let at = 0; at < unknown.length; at += readAtOnce) {
      if (at > 0) await this.#term.turn()
      const page = unknown.slice(at, at + readAtOnce)
      const records = await this.#term.queries.chunks(page)
      // One without a record was deleted meanwhile.
      for (const [i, chunk] of page.entries()) add(chunk, records[i]?.length ?? 0)
    }
    return sum
  }
}
