/**
 * Ends a stripe. Its data members all belong to one object and to nothing else, so the first one that loses its
 * reference ends the stripe. The others follow with the remaining pages of that object.
 */

import type { ChunkId } from '../../../model/ids.ts'
import { dropReference, getChunk, putChunk } from '../replicas/chunks.ts'
import type { Transaction } from '../view.ts'
import { readStripe, type Stripe } from './read.ts'
import { erasureKeys } from './schema.ts'
import { countStripe } from './totals.ts'

/** Removes the stripe and frees its parity, whose grace period runs from `sinceMs`. */
export function dissolveStripe(tx: Transaction, { id, record, members }: Stripe, sinceMs: number): void {
  tx.del(erasureKeys.stripe(id))
  tx.del(erasureKeys.bucketStripe(record.bucket, id))
  countStripe(tx, record, -1)
  for (const member of members) {
    if (member.chunk !== undefined) putChunk(tx, member.id, { ...member.chunk, stripe: undefined })
  }
  for (const parity of record.parity) dropReference(tx, parity, sinceMs)
}

/** Drops a manifest's reference to one of its chunks. */
export function releaseChunk(tx: Transaction, id: ChunkId, sinceMs: number): void {
  const stripe = readStripe(tx, getChunk(tx, id)?.stripe)
  if (stripe !== undefined) dissolveStripe(tx, stripe, sinceMs)
  dropReference(tx, id, sinceMs)
}
