/** Encodes and decodes stripes in memory. */

import { factorsFor } from '../../../src/core/erasure/matrix.ts'
import { createSimdKernel } from '../../../src/drivers/erasure/simd-kernel.ts'
import { isValidScheme, type Scheme } from '../../../src/model/erasure/scheme.ts'
import type { ErasureKernel } from '../../../src/ports/compute/erasure-kernel.ts'

export const simd: ErasureKernel = createSimdKernel({
  addProducts: () => {
    throw new Error('the SIMD kernel did not load')
  },
})

export const range = (length: number): number[] => [...Array.from({ length }).keys()]
/** Every allowed scheme. */
export const schemes: readonly Scheme[] = range(20)
  .flatMap((m) => range(40).map((k) => ({ k, m })))
  .filter(isValidScheme)

export function member(
  kernel: ErasureKernel,
  members: readonly Uint8Array[],
  from: number[],
  target: number,
): Uint8Array {
  const sources = from.map((position) => members[position] as Uint8Array)
  const result = new Uint8Array(sources[0]?.length ?? 0)
  kernel.addProducts(result, sources, factorsFor(from.length, from, target))
  return result
}

export function parityOf(kernel: ErasureKernel, data: readonly Uint8Array[], m: number): Uint8Array[] {
  return range(m).map((j) => member(kernel, data, range(data.length), data.length + j))
}
