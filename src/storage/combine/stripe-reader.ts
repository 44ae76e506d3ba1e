/**
 * Computes members of a stripe row by row. A row is the blocks of all members at one offset.
 *
 * Each row chooses its own k sources, so a bad block is an erasure in that row only. While all is well, every row
 * chooses the same members, and no others are read.
 */

import { emptyBytes } from '../../base/bytes.ts'
import { plainKernel } from '../../core/erasure/field.ts'
import { factorsFor } from '../../core/erasure/matrix.ts'
import { StoreError } from '../../model/errors.ts'
import { type ChunkId, formatChunkId } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'
import type { ErasureKernel } from '../../ports/compute/erasure-kernel.ts'
import type { CombineOrder } from './combine-order.ts'
import type { PullParts } from './member-pull.ts'
import { MemberReader } from './member-reader.ts'

/** Verified blocks by position. They are valid until the next row is read. */
export type Row = Map<number, Uint8Array>

/** Input of the kernel between two turns of the event loop: about a quarter of a millisecond. */
const turnBytes = 512 * 1024

export class StripeReader {
  readonly order: CombineOrder
  readonly kernel: ErasureKernel
  readonly readers: readonly MemberReader[]
  readonly #parts: PullParts
  readonly #signal: AbortSignal
  /** By target and sources. */
  readonly #factors = new Map<string, Uint8Array>()
  readonly #result = new Uint8Array(limits.blockBytes)
  #bytesThisTurn = 0

  constructor(parts: PullParts, order: CombineOrder, signal: AbortSignal) {
    this.order = order
    this.kernel = parts.env.erasureKernel ?? plainKernel
    this.readers = order.members.map((member) => new MemberReader(parts, member, signal))
    this.#parts = parts
    this.#signal = signal
  }

  /** The chunks of which a source was missing or not intact. */
  get lacking(): ChunkId[] {
    return this.readers.filter(({ lacking }) => lacking !== undefined).map(({ member }) => member.chunk)
  }

  /** Reads the members at `positions` in parallel from intact replicas, and adds the blocks that arrive to `row`. */
  async read(row: Row, at: number, positions: readonly number[]): Promise<void> {
    await this.#shareEventLoop()
    const blocks = await Promise.all(
      positions.map(async (position) => (this.#isPadding(position, at) ? emptyBytes : this.#at(position).block(at))),
    )
    this.checkTime()
    for (const [i, block] of blocks.entries()) if (block !== undefined) row.set(positions[i] as number, block)
  }

  /** The `length` bytes at `at` of the member at `target`, from whatever can be read. Valid until the next call. */
  async recover(target: number, at: number, length: number): Promise<Uint8Array> {
    const { k, members, purpose } = this.order
    const others = [...members.keys()].filter((one) => one !== target && (purpose !== 'parity' || one < k))
    const row: Row = new Map(others.filter((one) => this.#isPadding(one, at)).map((one) => [one, emptyBytes]))
    while (row.size < k) {
      const next = others.filter((one) => !row.has(one) && this.#at(one).hasIntactSource).slice(0, k - row.size)
      if (next.length === 0) break
      await this.read(row, at, next)
    }
    if (row.size < k) {
      const own = await this.anyBlock(target, at)
      if (own !== undefined) return own.subarray(0, length)
    }
    for (const position of others) {
      const block = row.size < k && !row.has(position) ? await this.#at(position).salvage(at) : undefined
      if (block !== undefined) row.set(position, block)
    }
    this.checkRow(row, at)
    return this.compute(row, target, length)
  }

  /** The block at `at` from any replica of one member. */
  async anyBlock(position: number, at: number): Promise<Uint8Array | undefined> {
    const block = (await this.#at(position).block(at)) ?? (await this.#at(position).salvage(at))
    this.checkTime()
    return block
  }

  /** The first `length` bytes of the block that the member at `target` has in this row. Valid until the next call. */
  compute(row: Row, target: number, length: number): Uint8Array {
    const positions = [...row.keys()]
    const key = `${target}:${positions.join()}`
    const factors = this.#factors.get(key) ?? factorsFor(this.order.k, positions, target)
    this.#factors.set(key, factors)
    const result = this.#result.subarray(0, length).fill(0)
    this.kernel.addProducts(result, [...row.values()], factors)
    this.#bytesThisTurn += length * row.size
    return result
  }

  /** Throws unless the row has k blocks. The code is that of a source without an intact replica, if there is one. */
  checkRow(row: Row, at: number): void {
    if (row.size === this.order.k) return
    throw this.unreadable(`only ${row.size} of the ${this.order.k} members needed can be read at byte ${at}`)
  }

  unreadable(what: string): StoreError {
    const told = this.readers.find(({ lacking }) => lacking !== undefined)?.lacking
    const failure = told ?? this.readers.find((reader) => reader.failure !== undefined)?.failure
    if (failure === undefined) return this.error('CORRUPT', what)
    return this.error(told?.code ?? 'UNAVAILABLE', `${what} (${failure.message})`)
  }

  error(code: StoreError['code'], what: string): StoreError {
    const { purpose, target } = this.order
    return new StoreError(code, `combine chunk ${formatChunkId(target.chunk)} (${purpose}): ${what}`)
  }

  checkTime(): void {
    if (this.#signal.aborted) throw this.error('TIMEOUT', "not done before the order's deadline")
  }

  #at(position: number): MemberReader {
    return this.readers[position] as MemberReader
  }

  /** Beyond its end, a data member is known to be zeros, even if it is lost. */
  #isPadding(position: number, at: number): boolean {
    return at >= this.#at(position).member.length
  }

  /** Blocks that have already arrived resolve as microtasks, which would keep clients waiting for a whole member. */
  async #shareEventLoop(): Promise<void> {
    const { clock } = this.#parts.env
    if (this.#bytesThisTurn < turnBytes || clock.turn === undefined) return
    this.#bytesThisTurn = 0
    await new Promise<void>((resolve) => clock.turn?.(resolve))
  }
}
