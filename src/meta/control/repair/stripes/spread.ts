/** Where the members of a stripe are by the leader's topology, and which of them has to move. */

import {
  canDropCopy,
  type MemberCopy,
  type StripeCopies,
  stripeHealth,
} from '../../../../core/erasure/stripe-health.ts'
import type { ReplicaRecord } from '../../../../core/meta/schema/records.ts'
import type { Stripe } from '../../../../core/meta/stripes/read.ts'
import type { ZoneId } from '../../../../model/ids.ts'
import type { Topology } from '../../nodes/topology.ts'
import type { Crowding, StripeFacts } from '../chunk-facts.ts'

/** The valid, available replicas of each member. */
export function validCopiesOf(topology: Topology, { members }: Stripe): StripeCopies {
  return members.map(({ chunk }) => memberCopies(topology, chunk?.replicas ?? []))
}

export function memberCopies(topology: Topology, replicas: readonly ReplicaRecord[]): MemberCopy[] {
  return topology.counted(replicas).map(({ disk, zone }) => ({ disk, zone, node: topology.nodeOf(disk)?.id ?? '' }))
}

/** Like `validCopiesOf`. The settled members of a summary come last, each on a made-up node. */
export function copiesOf(topology: Topology, { members, summary }: StripeFacts): StripeCopies {
  const listed = members.map((replicas) => memberCopies(topology, replicas))
  return summary === undefined
    ? listed
    : [...listed, ...summary.settled.map((zone, i) => [{ disk: 0, node: ` ${i}`, zone }])]
}

/** Leaves out the replicas on draining nodes. */
export function stayingOf(topology: Topology, copies: StripeCopies): StripeCopies {
  return copies.map((own) => own.filter(({ node }) => topology.nodes.get(node)?.record.mode !== 'draining'))
}

/** The number of members that can each be given a node of their own. */
export function distinctOf(copies: StripeCopies): number {
  return stripeHealth(0, copies).spare
}

/**
 * The one member that moves next: the last of those that are in the way. Its new replica gives one more member a node
 * of its own, or takes one out of a crowded zone, so the moves come to an end.
 */
export function moverOf(
  topology: Topology,
  { k, m }: Pick<StripeFacts, 'k' | 'm'>,
  copies: StripeCopies,
): { readonly position: number; readonly crowding: Crowding } | undefined {
  const staying = stayingOf(topology, copies)
  const present = staying.filter((own) => own.length > 0).length
  // A member that is missing or leaving needs a free node more, and may change what is crowded.
  if (present < k + m) return undefined
  const distinct = distinctOf(staying)
  if (distinct < present) {
    const position = staying.findLastIndex((_, i) => distinctOf(staying.toSpliced(i, 1)) === distinct)
    return { position, crowding: 'node' }
  }
  if (topology.zones * m < k + m) return undefined
  const zones = staying.map(onlyZoneOf)
  const position = zones.findLastIndex((zone) => zone !== undefined && zones.filter((one) => one === zone).length > m)
  if (position >= 0) return { position, crowding: 'zone' }
  // One replica may give a member its own node, and another its zone. A third that gives both frees the two.
  const stuck = staying.findLastIndex(
    (own, i) => own.length > 1 && !own.some(({ disk }) => canDropCopy(k, staying, { position: i, disk })),
  )
  return stuck < 0 ? undefined : { position: stuck, crowding: 'zone' }
}

/** Why this member has to move, if it does. */
export function crowdingOf(topology: Topology, stripe: StripeFacts): Crowding | undefined {
  if (stripe.summary !== undefined) return stripe.summary.crowding
  // The data members are about to have replicas beside each other anyway.
  if (stripe.isUnsealing) return undefined
  const mover = moverOf(topology, stripe, copiesOf(topology, stripe))
  return mover?.position === stripe.position ? mover.crowding : undefined
}

function onlyZoneOf(copies: readonly MemberCopy[]): ZoneId | undefined {
  const zone = copies[0]?.zone
  return copies.every((copy) => copy.zone === zone) ? zone : undefined
}
