/**
 * Executes Combine commands: computes new parity, rebuilds a lost member of a stripe, or proves the parity.
 *
 * Invariants: only verified blocks enter the computation. A member with a recorded root is stored only if it matches
 * that root. The sources of all running commands together fit in `bufferBytesMax`.
 */

import { onAbort } from '../../base/async/on-abort.ts'
import { Semaphore } from '../../base/async/semaphore.ts'
import { emptyBytes } from '../../base/bytes.ts'
import type { Sum } from '../../core/chunk/sums.ts'
import { givesKnownAnswer } from '../../core/erasure/proof.ts'
import { erasureLimits } from '../../model/erasure/scheme.ts'
import { asStoreError } from '../../model/errors.ts'
import type { ChunkId } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'
import { isAlreadyStored } from '../copy/copier.ts'
import type { ChunkWriter, DiskEngine } from '../types.ts'
import type { CombineOrder } from './combine-order.ts'
import type { PullParts } from './member-pull.ts'
import { prove } from './proof.ts'
import { StripeReader } from './stripe-reader.ts'
import { assembleTrailer } from './trailer.ts'

export interface CombineDone {
  /** Of the stored member. Empty after a proof. */
  readonly root: Uint8Array
  /** 0 after a proof, and if the member was already here. */
  readonly bytes: number
  /** The chunks of which a source was missing or not intact. */
  readonly ids: readonly ChunkId[]
}

/** Enough for the largest stripe, or for about five of 4+2 with default chunks. */
const bufferBytesMax = (erasureLimits.dataMax + 1) * limits.chunkBytesMax

export class Combiner {
  readonly #parts: PullParts
  readonly #sum: Sum
  readonly #buffers = new Semaphore(bufferBytesMax)

  constructor(parts: PullParts) {
    this.#parts = parts
    this.#sum = (bytes, out, at) => parts.env.hasher.sumInto(bytes, out, at)
  }

  /**
   * Rejects with CORRUPT if the result is wrong. If too few members can be read, rejects with NOT_FOUND or CORRUPT when
   * a source lacks its member, otherwise with UNAVAILABLE. Other errors are those of this disk, and TIMEOUT.
   */
  async run(engine: DiskEngine, order: CombineOrder, signal: AbortSignal): Promise<CombineDone> {
    const { purpose, target, replace } = order
    if (purpose === 'rebuild' && (await isAlreadyStored(engine, { ...target, replace }))) {
      return { root: target.root, bytes: 0, ids: [] }
    }
    const stripe = new StripeReader(this.#parts, order, signal)
    const unlisten = onAbort(signal, () => {
      for (const reader of stripe.readers) reader.cancel()
    })
    let release: (() => void) | undefined
    const closeSources = (): void => {
      for (const reader of stripe.readers) reader.close()
      release?.()
    }
    try {
      release = await this.#buffers.acquire(order.k * order.layout.length, signal)
      if (!givesKnownAnswer(stripe.kernel)) throw stripe.error('INTERNAL', 'the erasure kernel computes wrong results')
      if (purpose !== 'proof') {
        const root = await this.#store(engine, stripe, signal, closeSources)
        return { root, bytes: target.length, ids: stripe.lacking }
      }
      await prove(stripe, this.#sum)
      return { root: emptyBytes, bytes: 0, ids: stripe.lacking }
    } catch (error) {
      stripe.checkTime()
      throw asStoreError(error, 'combine chunks')
    } finally {
      unlisten()
      closeSources()
    }
  }

  async #store(
    engine: DiskEngine,
    stripe: StripeReader,
    signal: AbortSignal,
    closeSources: () => void,
  ): Promise<Uint8Array> {
    const { purpose, k, position, target, layout, replace } = stripe.order
    const end = position < k ? target.length : layout.parityBytes
    const expected = target.root.length > 0 ? { root: target.root } : {}
    const how = { replace, freesSpace: purpose === 'parity', unhurried: true }
    const request = { id: target.chunk, length: target.length, lease: 0, ...how, ...expected }
    let writer: ChunkWriter | undefined
    try {
      for (let at = 0; at < end; at += limits.blockBytes) {
        const block = await stripe.recover(position, at, Math.min(limits.blockBytes, end - at))
        // Arena space is taken only once the sources have answered.
        writer ??= await engine.beginPut(request, signal)
        writer.write(block)
      }
      if (position >= k) writer?.write(await assembleTrailer(stripe, this.#sum))
      stripe.checkTime()
      // The next command reads its sources while this one waits for the disk.
      closeSources()
      return (await (writer as ChunkWriter).commit()).root
    } finally {
      // Does nothing after a commit.
      writer?.abort()
    }
  }
}
