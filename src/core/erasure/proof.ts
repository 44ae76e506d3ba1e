/**
 * Proves the parity of a stripe without its bytes (docs/design/erasure.md).
 *
 * A signature is a weighted sum of a member's pages in the field of the code. Both are linear, so the signature of the
 * parity is the parity of the data's signatures.
 */

import { equalBytes } from '../../base/bytes.ts'
import { blockCount, limits } from '../../model/limits.ts'
import { multiply, plainKernel } from './field.ts'
import { parityFactors } from './matrix.ts'

type Kernel = typeof plainKernel

const pageBytes = 512

function powersOf(base: number): Uint8Array {
  const powers = new Uint8Array(Math.max(blockCount(limits.chunkBytesMax), limits.blockBytes / pageBytes)).fill(1)
  for (let i = 1; i < powers.length; i++) powers[i] = multiply(powers[i - 1] as number, base)
  return powers
}

/** Page j of block i has the weights 2^(i + j) and 2^(i + 2j). No two pages have both in common, so a swap shows. */
const weights = [powersOf(2), powersOf(4)] as const

/** An odd length, so that it takes a SIMD kernel through its loop and its tail. */
const sample = Uint8Array.from({ length: 211 }, (_, i) => i + 45)
const sampleFactors = [0x1d, 0xc6] as const
const sampleResult = sample.map((value) => multiply(value, sampleFactors[0] ^ sampleFactors[1]))

/** A kernel that returns zeros would write zeros as parity, and then "prove" it with zeros. */
export function givesKnownAnswer(kernel: Kernel): boolean {
  const result = new Uint8Array(sample.length)
  kernel.addProducts(result, [sample, sample], sampleFactors)
  return equalBytes(result, sampleResult)
}

function split(bytes: Uint8Array, length: number): Uint8Array[] {
  return Array.from({ length: Math.ceil(bytes.length / length) }, (_, i) =>
    bytes.subarray(i * length, (i + 1) * length),
  )
}

/** Zeros at the end of `bytes` do not change it, like the padding of a short member. */
export function signatureOf(kernel: Kernel, bytes: Uint8Array): Uint8Array {
  const folded = new Uint8Array(limits.blockBytes)
  kernel.addProducts(folded, split(bytes, limits.blockBytes), weights[0])
  const pages = split(folded, pageBytes)
  const signature = new Uint8Array(weights.length * pageBytes)
  for (const [i, sum] of split(signature, pageBytes).entries()) kernel.addProducts(sum, pages, weights[i] as Uint8Array)
  return signature
}

/** `signatures` are in stripe order. It uses the plain kernel, which is independent of the one that encoded. */
export function provesParity(k: number, signatures: readonly Uint8Array[]): boolean {
  const length = weights.length * pageBytes
  if (signatures.some((signature) => signature.length !== length)) return false
  return signatures.slice(k).every((signature, i) => {
    const expected = new Uint8Array(length)
    plainKernel.addProducts(expected, signatures.slice(0, k), parityFactors(k, i))
    return equalBytes(signature, expected)
  })
}
