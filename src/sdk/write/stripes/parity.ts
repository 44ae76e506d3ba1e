/** Accumulates the parity of one stripe while its data members pass, so that none of them has to stay in memory. */

import { blockSumsOf, chunkRoot, sumsMatchRoot } from '../../../core/chunk/sums.ts'
import { plainKernel } from '../../../core/erasure/field.ts'
import { parityFactors } from '../../../core/erasure/matrix.ts'
import { parityLayout } from '../../../core/erasure/parity-layout.ts'
import { erasureLimits, type Scheme } from '../../../model/erasure/scheme.ts'
import { limits } from '../../../model/limits.ts'
import type { Env } from '../../../ports/env.ts'
import { BufferPool } from '../body.ts'

/** Input of the kernel between two turns of the event loop: about a quarter of a millisecond. */
const turnBytes = 512 * 1024
/** `pieceMemory` keeps no larger buffers. */
const smallBytesMax = 1024 * 1024
const largeBytes = parityLayout(Array<number>(erasureLimits.dataMax).fill(limits.chunkBytesDefault)).length
/** It keeps no buffer from the garbage collector, so an idle client holds none. */
const pool = new BufferPool(largeBytes, 0)

export interface Summed {
  readonly length: number
  readonly root: Uint8Array
  readonly blockSums: Uint8Array
}

export interface ParityChunk extends Summed {
  readonly bytes: Uint8Array
}

/** Adds `factors[i] * source` to each target, and lets other requests run meanwhile. */
export async function addToEach(
  { clock, erasureKernel = plainKernel }: Env,
  targets: readonly Uint8Array[],
  source: Uint8Array,
  factors: readonly number[],
): Promise<void> {
  const step = Math.floor(turnBytes / targets.length / limits.blockBytes) * limits.blockBytes
  for (let at = 0; at < source.length; at += step) {
    if (at > 0 && clock.turn !== undefined) await new Promise<void>((resolve) => clock.turn?.(resolve))
    const piece = source.subarray(at, at + step)
    for (const [i, target] of targets.entries())
      erasureKernel.addProducts(target.subarray(at, at + piece.length), [piece], [factors[i] as number])
  }
}

export class StripeParity {
  readonly #env: Env
  readonly #k: number
  readonly #buffers: Uint8Array[]
  /** Members that were not added count as zeros, so these can decode an unfinished stripe too. */
  readonly sums: readonly Uint8Array[]

  /** No member may be longer than `memberBytes`. */
  constructor(env: Env, { k, m }: Scheme, memberBytes: number) {
    const { length } = parityLayout(Array<number>(k).fill(memberBytes))
    this.#env = env
    this.#k = k
    this.#buffers = Array.from({ length: m }, () =>
      pool.take(length > smallBytesMax ? Math.max(length, largeBytes) : length),
    )
    this.sums = this.#buffers.map((buffer) => buffer.subarray(0, memberBytes).fill(0))
  }

  add(position: number, bytes: Uint8Array): Promise<void> {
    const factors = this.sums.map((_, i) => parityFactors(this.#k, i)[position] as number)
    return addToEach(this.#env, this.sums, bytes, factors)
  }

  /** Appends the trailer. Undefined if the stored trailer would not match the roots, which no signature covers. */
  finish(index: number, data: readonly Summed[]): ParityChunk | undefined {
    const sum = this.#env.hasher.sumInto.bind(this.#env.hasher)
    const { length, sums } = parityLayout(data.map((member) => member.length))
    const bytes = (this.#buffers[index] as Uint8Array).subarray(0, length)
    const trailer = sums.map((range) => bytes.subarray(range.offset, range.offset + range.length))
    for (const [i, { blockSums }] of data.entries()) trailer[i]?.set(blockSums)
    const blockSums = blockSumsOf(sum, bytes)
    const isRight = data.every((member, i) => sumsMatchRoot(sum, member.length, trailer[i] as Uint8Array, member.root))
    return isRight ? { bytes, length, blockSums, root: chunkRoot(sum, length, blockSums) } : undefined
  }

  recycle(): void {
    for (const buffer of this.#buffers.splice(0)) pool.give(buffer)
  }
}
