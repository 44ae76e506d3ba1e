/**
 * The leader's view of a stripe before it deletes a replica of a member (docs/RULES.md, rule 4). The replica goes only
 * while the stripe is whole without it and spread as well, and after the replicas of all members were verified.
 */

import { canDropCopy, type StripeCopies, stripeHealth } from '../../../core/erasure/stripe-health.ts'
import type { Stripe } from '../../../core/meta/stripes/read.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { Topology } from '../nodes/topology.ts'
import { validCopiesOf } from '../repair/stripes/spread.ts'
import { type Kept, type Proof, provenOf } from '../verify/replica-verifier.ts'

export function positionOf({ members }: Stripe, chunk: ChunkId): number {
  return members.findIndex(({ id }) => id === chunk)
}

/** The valid replicas of each member, on the disks that pass `isUsable`. */
export function usableCopies(
  topology: Topology,
  stripe: Stripe,
  isUsable: (disk: DiskNumber) => boolean,
): StripeCopies {
  return validCopiesOf(topology, stripe).map((copies) => copies.filter(({ disk }) => isUsable(disk)))
}

export function withoutCopy(copies: StripeCopies, position: number, disk: DiskNumber): StripeCopies {
  return copies.with(position, copies[position]?.filter((copy) => copy.disk !== disk) ?? [])
}

/** The reads that verify these replicas. */
export function readsOf({ members }: Stripe, copies: StripeCopies): Kept[] {
  return members.map(({ id }, i) => ({ chunk: id, keepers: copies[i]?.map(({ disk }) => disk) ?? [] }))
}

/** The replicas that were found intact under the generation that their disk has now. */
export function provenCopies(
  topology: Topology,
  stripe: Stripe,
  copies: StripeCopies,
  proofs: ReadonlyMap<DiskNumber, Proof>,
): StripeCopies {
  return readsOf(stripe, copies).map((kept) =>
    provenOf(kept, proofs).flatMap(
      ({ disk, generation }) =>
        (topology.disks.get(disk)?.record.generation === generation && topology.locationOf(disk)) || [],
    ),
  )
}

/** True when a replica that is not among the valid `copies` may go: one that is pending deletion, or unlisted. */
export function canDropExtra(
  topology: Topology,
  stripe: Stripe,
  copies: StripeCopies,
  extra: { readonly chunk: ChunkId; readonly disk: DiskNumber; readonly mayLoseZone?: boolean },
): boolean {
  const position = positionOf(stripe, extra.chunk)
  const copy = topology.locationOf(extra.disk)
  if (copy === undefined) return stripeHealth(stripe.k, copies, stripe.unit).isWhole
  return canDropCopy(stripe, copies.with(position, [...(copies[position] ?? []), copy]), { ...extra, position })
}
