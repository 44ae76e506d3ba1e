/**
 * Decides, by the stored state, whether a replica of a stripe member is dispensable. A member wants one replica, so
 * "enough other replicas" says nothing about it: its redundancy is in the other members.
 */

import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { canDropCopy, stripeHealth } from '../../erasure/stripe-health.ts'
import { keys } from '../schema/keys.ts'
import { type ChunkRecord, diskRecord, nodeRecord } from '../schema/records.ts'
import { readStripe, soundDisk, storedCopiesOf, type Stripe } from '../stripes/read.ts'

type Reader = Parameters<typeof readStripe>[0]

/**
 * The stripe that the chunk depends on. Undefined for a replicated chunk, and for a data member that wants several
 * replicas again, which is judged by those.
 */
export function guardingStripe(reader: Reader, chunk: Pick<ChunkRecord, 'copies' | 'stripe'>): Stripe | undefined {
  return chunk.copies === 1 ? readStripe(reader, chunk.stripe) : undefined
}

/** True when a member's replica on a removed disk may be forgotten: the stripe is whole, or kept and decodable. */
export function outlastsRemoval(reader: Reader, stripe: Stripe, { keptMs }: Pick<ChunkRecord, 'keptMs'>): boolean {
  const { isWhole, isDecodable } = stripeHealth(stripe.k, storedCopiesOf(reader, stripe), stripe.unit)
  return keptMs === undefined ? isWhole : isDecodable
}

export interface MemberTrim {
  readonly chunk: ChunkId
  readonly disk: DiskNumber
  /** The disks on which every member of the stripe was verified. */
  readonly proof: readonly { readonly disk: DiskNumber; readonly generation: number }[]
}

/** True when the proven replicas make the stripe whole, and as well spread. Only a drain may lose a zone. */
export function mayTrimMember(reader: Reader, stripe: Stripe, { chunk, disk, proof }: MemberTrim): boolean {
  const position = stripe.members.findIndex(({ id }) => id === chunk)
  const { node, drain } = reader.get(keys.disk(disk), diskRecord) ?? {}
  const mayLoseZone =
    drain !== undefined || (node !== undefined && reader.get(keys.node(node), nodeRecord)?.mode === 'draining')
  const verified = new Set(proof.flatMap((one) => soundDisk(reader, one.disk, one.generation)?.disk ?? []))
  const proven = storedCopiesOf(reader, stripe).map((copies, i) =>
    copies.filter((copy) => verified.has(copy.disk) || (i === position && copy.disk === disk)),
  )
  return canDropCopy(stripe, proven, { position, disk, mayLoseZone })
}
