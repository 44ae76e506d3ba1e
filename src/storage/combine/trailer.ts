/** Reads and assembles the trailer of a parity chunk: the block checksums of all data members. */

import { concatBytes } from '../../base/bytes.ts'
import { type Sum, sumBytes, sumsMatchRoot } from '../../core/chunk/sums.ts'
import type { ParityLayout } from '../../core/erasure/parity-layout.ts'
import { blockCount, limits } from '../../model/limits.ts'
import type { CombineOrder, Member } from './combine-order.ts'
import type { StripeReader } from './stripe-reader.ts'

/** Copies the trailer out of the blocks of a parity chunk. Undefined if one of them cannot be read. */
export async function readTrailer(
  { parityBytes, length }: ParityLayout,
  blockAt: (at: number) => Promise<Uint8Array | undefined>,
): Promise<Uint8Array | undefined> {
  const trailer = new Uint8Array(length - parityBytes)
  for (let at = parityBytes - (parityBytes % limits.blockBytes); at < length; at += limits.blockBytes) {
    const block = await blockAt(at)
    if (block === undefined) return undefined
    trailer.set(block.subarray(Math.max(0, parityBytes - at)), Math.max(0, at - parityBytes))
  }
  return trailer
}

/** The block checksums of the data member at `position`, if those in the trailer match its root. */
export function sumsInTrailer(
  { layout, members }: CombineOrder,
  sum: Sum,
  trailer: Uint8Array,
  position: number,
): Uint8Array | undefined {
  const { offset, length } = layout.sums[position] as ParityLayout['sums'][number]
  const member = members[position] as Member
  const sums = trailer.subarray(offset - layout.parityBytes, offset - layout.parityBytes + length)
  return sumsMatchRoot(sum, member.length, sums, member.root) ? sums : undefined
}

/** The checksums of a data member come from its own header, else from a parity's trailer, else from decoding it. */
export async function assembleTrailer(stripe: StripeReader, sum: Sum): Promise<Uint8Array> {
  const { order, readers } = stripe
  const known = readers.slice(0, order.k).map(({ sums }) => sums)
  const parities = [...readers.keys()].slice(order.k)
  // Parity that is being read anyway comes first.
  const isUnread = (position: number): number => Number(readers[position]?.sums === undefined)
  for (const parity of parities.toSorted((a, b) => isUnread(a) - isUnread(b))) {
    if (!known.includes(undefined)) break
    const trailer = await readTrailer(order.layout, (at) => stripe.anyBlock(parity, at))
    if (trailer === undefined) continue
    for (const position of known.keys()) known[position] ??= sumsInTrailer(order, sum, trailer, position)
  }
  const parts: Uint8Array[] = []
  for (const [position, sums] of known.entries()) parts.push(sums ?? (await decodeSums(stripe, sum, position)))
  return concatBytes(parts)
}

async function decodeSums(stripe: StripeReader, sum: Sum, position: number): Promise<Uint8Array> {
  const { length, root } = stripe.order.members[position] as Member
  const sums = new Uint8Array(blockCount(length) * sumBytes)
  for (let at = 0; at < length; at += limits.blockBytes) {
    const block = await stripe.recover(position, at, Math.min(limits.blockBytes, length - at))
    sum(block, sums, (at / limits.blockBytes) * sumBytes)
  }
  if (sumsMatchRoot(sum, length, sums, root)) return sums
  throw stripe.error('CORRUPT', `the decoded member ${position} does not match its root`)
}
