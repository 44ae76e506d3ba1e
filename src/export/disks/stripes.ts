/** Computes the bad blocks of a stripe's member from the others. Each block needs any k members that have it intact. */

import { factorsFor } from '../../core/erasure/matrix.ts'
import { recordsOf } from '../../core/meta/history/read.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { type PageChunk, rawChunkRecord } from '../../core/meta/schema/records.ts'
import { erasureKeys, memberIds, stripeRecord } from '../../core/meta/stripes/schema.ts'
import type { ChunkId } from '../../model/ids.ts'
import type { ErasureKernel } from '../../ports/compute/erasure-kernel.ts'
import type { Kv } from '../../ports/kv.ts'
import { chunkMemory } from '../chunk-memory.ts'
import { blockOf, type Salvaged } from './copies.ts'

export interface Stripe {
  readonly k: number
  /** In stripe order. Undefined if the metadata has no record of the member. */
  readonly members: readonly (PageChunk | undefined)[]
}

export function stripeOf(kv: Pick<Kv, 'getSync'>, id: ChunkId): Stripe | undefined {
  const records = recordsOf(kv)
  const number = records.get(keys.chunk(id), rawChunkRecord)?.stripe
  const stripe = number === undefined ? undefined : records.get(erasureKeys.stripe(number), stripeRecord)
  if (stripe === undefined) return undefined
  const members = memberIds(stripe).map((member) => {
    const record = records.get(keys.chunk(member), rawChunkRecord)
    return record && { id: member, length: record.length, root: record.root }
  })
  return { k: stripe.data.length, members }
}

/** Fills the bad blocks of `target` as far as the other members allow. The caller verifies the result. */
export async function decodeBlocks(
  kernel: ErasureKernel,
  { k, members }: Stripe,
  id: ChunkId,
  target: Salvaged,
  read: (member: PageChunk) => Promise<Salvaged>,
): Promise<void> {
  const position = members.findIndex((member) => member?.id === id)
  const others: (Salvaged & { readonly position: number })[] = []
  const factors = new Map<string, Uint8Array>()
  for (const [at, member] of members.entries()) {
    if (member === undefined || at === position || target.badBlocks.size === 0) continue
    others.push({ ...(await read(member)), position: at })
    for (const block of target.badBlocks) {
      // Beyond its end, a short member counts as zeros, even if it is lost.
      const sources = others.filter(({ badBlocks }) => !badBlocks.has(block))
      if (sources.length < k) continue
      const positions = sources.map((source) => source.position)
      const row = factors.get(positions.join()) ?? factorsFor(k, positions, position)
      factors.set(positions.join(), row)
      const blocks = sources.map(({ bytes }) => blockOf(bytes, block))
      kernel.addProducts(blockOf(target.bytes, block).fill(0), blocks, row)
      target.badBlocks.delete(block)
    }
  }
  for (const { bytes } of others) chunkMemory.giveBack(bytes)
}
