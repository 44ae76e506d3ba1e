/**
 * Proves that the stored parity of a stripe can replace replicas, by decoding m data members from it.
 *
 * For given data members that are read, the parity and the decoded members determine each other. So if all decoded
 * bytes are right, including the padding of short members, then every parity byte is right.
 */

import { type Sum, sumBytes, sumsMatchRoot } from '../../core/chunk/sums.ts'
import { formatChunkId } from '../../model/ids.ts'
import { blockCount, limits } from '../../model/limits.ts'
import type { Member } from './combine-order.ts'
import type { Row, StripeReader } from './stripe-reader.ts'
import { readTrailer, sumsInTrailer } from './trailer.ts'

function isZero(bytes: Uint8Array): boolean {
  for (let at = 0; at < bytes.length; at++) if (bytes[at] !== 0) return false
  return true
}

/** Rejects with CORRUPT if the parity is wrong, and with a source's error if a member cannot be read intact. */
export async function prove(stripe: StripeReader, sum: Sum): Promise<void> {
  const { k, members, layout } = stripe.order
  const isRead = (position: number): boolean => (members[position] as Member).sources.length > 0
  const sources = [...members.keys()].filter(isRead)
  const decoded = [...members.entries()]
    .filter(([position]) => !isRead(position))
    .map(([position, member]) => ({ position, member, sums: new Uint8Array(blockCount(member.length) * sumBytes) }))
  const wrong = ({ chunk }: Member): Error =>
    stripe.error('CORRUPT', `the parity does not decode to chunk ${formatChunkId(chunk)}`)

  for (let at = 0; at < layout.parityBytes; at += limits.blockBytes) {
    const row: Row = new Map()
    await stripe.read(row, at, sources)
    stripe.checkRow(row, at)
    for (const { position, member, sums } of decoded) {
      const block = stripe.compute(row, position, Math.min(limits.blockBytes, layout.parityBytes - at))
      const own = Math.max(0, member.length - at)
      if (own > 0) sum(block.subarray(0, own), sums, (at / limits.blockBytes) * sumBytes)
      if (!isZero(block.subarray(own))) throw wrong(member)
    }
  }
  for (const { member, sums } of decoded) if (!sumsMatchRoot(sum, member.length, sums, member.root)) throw wrong(member)

  for (const reader of stripe.readers.slice(k)) {
    const name = `the trailer of chunk ${formatChunkId(reader.member.chunk)}`
    const trailer = await readTrailer(layout, (at) => reader.block(at))
    stripe.checkTime()
    if (trailer === undefined) throw stripe.unreadable(`${name} cannot be read`)
    const isRight = layout.sums.every((_, position) => sumsInTrailer(stripe.order, sum, trailer, position))
    if (!isRight) throw stripe.error('CORRUPT', `${name} does not match the roots of the data members`)
  }
}
