/**
 * The layout of a parity chunk (docs/formats/erasure.md): the parity bytes, as long as the longest data member, and
 * then a trailer with the block checksums of all data members in order.
 *
 * The trailer lets a reader verify a decoded block against the manifest's root, although the member itself is gone.
 */

import { blockCount } from '../../model/limits.ts'
import { sumBytes } from '../chunk/sums.ts'

export interface ParityLayout {
  /** The length of the parity bytes, which is also the offset of the trailer. */
  readonly parityBytes: number
  /** The length of the whole parity chunk. */
  readonly length: number
  /** Where the block checksums of each data member lie in the parity chunk. */
  readonly sums: readonly { readonly offset: number; readonly length: number }[]
}

export function parityLayout(dataLengths: readonly number[]): ParityLayout {
  const parityBytes = Math.max(...dataLengths)
  let end = parityBytes
  const sums = dataLengths.map((dataLength) => {
    const range = { offset: end, length: blockCount(dataLength) * sumBytes }
    end += range.length
    return range
  })
  return { parityBytes, length: end, sums }
}

/** The disk space that a stripe saves over the replicas of its data chunks. Negative if it takes more. */
export function savedBytesOf(data: readonly { readonly length: number; readonly copies: number }[], m: number): number {
  const dropped = data.reduce((sum, { length, copies }) => sum + length * (copies - 1), 0)
  return dropped - m * parityLayout(data.map(({ length }) => length)).length
}
