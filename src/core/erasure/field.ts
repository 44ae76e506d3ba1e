/** Arithmetic in GF(256) with the polynomial 0x11d. Addition is XOR. */

import { assert } from '../../base/assert.ts'

const polynomial = 0x11d
/** The number of elements other than 0. */
const order = 255

/** Powers of 2. The table is stored twice, so that the sum of two logarithms needs no reduction. */
const powers = new Uint8Array(2 * order)
const logarithms = new Uint8Array(256)
for (let exponent = 0, value = 1; exponent < order; exponent++) {
  powers[exponent] = value
  powers[exponent + order] = value
  logarithms[value] = exponent
  value = value & 0x80 ? (value << 1) ^ polynomial : value << 1
}

export function multiply(a: number, b: number): number {
  if (a === 0 || b === 0) return 0
  return powers[(logarithms[a] as number) + (logarithms[b] as number)] as number
}

export function reciprocal(a: number): number {
  assert(a !== 0, 'only 0 has no reciprocal')
  return powers[order - (logarithms[a] as number)] as number
}

/** By factor. Building a table takes longer than multiplying a small block. */
const productTables: Uint8Array[] = []

function productsOf(factor: number): Uint8Array {
  productTables[factor] ??= Uint8Array.from({ length: 256 }, (_, value) => multiply(factor, value))
  return productTables[factor]
}

function addProducts(target: Uint8Array, sources: readonly Uint8Array[], factors: ArrayLike<number>): void {
  for (const [i, source] of sources.entries()) {
    const products = productsOf(factors[i] as number)
    const length = Math.min(target.length, source.length)
    for (let at = 0; at < length; at++) {
      target[at] = (target[at] as number) ^ (products[source[at] as number] as number)
    }
  }
}

/** The port `ErasureKernel` in plain JavaScript: the reference for the SIMD kernel, and its fallback. */
export const plainKernel: { readonly addProducts: typeof addProducts } = { addProducts }
