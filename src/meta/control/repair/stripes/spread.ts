/** Where the members of a stripe are by the leader's topology, and which of them has to move. */

import {
  canDropCopy,
  confinedTo,
  onlyDomainOf,
  type StripeCopies,
  stripeHealth,
} from '../../../../core/erasure/stripe-health.ts'
import type { Stripe } from '../../../../core/meta/stripes/read.ts'
import type { NodeLocation } from '../../../../core/placement/spread.ts'
import type { Topology } from '../../nodes/topology.ts'
import type { Crowding, StripeFacts } from '../chunk-facts.ts'

/** The valid, available replicas of each member. */
export function validCopiesOf(topology: Topology, { members }: Stripe): StripeCopies {
  return members.map(({ chunk }) => topology.counted(chunk?.replicas ?? []))
}

/** Like `validCopiesOf`. The settled members of a summary come last, each on a made-up node. */
export function copiesOf(topology: Topology, { members, summary }: StripeFacts): StripeCopies {
  const listed = members.map((replicas) => topology.counted(replicas))
  return summary === undefined
    ? listed
    : [
        ...listed,
        ...summary.settled.map((zone, i) => [{ disk: 0, node: ` ${i}`, zone, machine: summary.machines[i] ?? '' }]),
      ]
}

/** Leaves out the replicas on draining nodes and disks. */
export function stayingOf(topology: Topology, copies: StripeCopies): StripeCopies {
  return copies.map((own) => own.filter(({ disk }) => !topology.isDraining(disk)))
}

/** The number of members that can each be given a node of their own. */
export function distinctOf(copies: StripeCopies): number {
  return stripeHealth(0, copies).spare
}

/**
 * The one member that moves next: the last of those that are in the way. Its new replica gives one more member a node
 * of its own, or takes one out of a crowded zone, or evens out the machines without crowding a zone. So the moves end.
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
  const byMachine = fromFullestMachine(topology, staying)
  const movable = byMachine.find((position) => topology.live.nodes.some(relievesMachine(m, staying, position)))
  if (movable !== undefined) return { position: movable, crowding: 'machine' }
  const inZone = topology.live.count.zone * m < k + m ? -1 : zoneMoverOf(k, m, staying)
  if (inZone >= 0) return { position: inZone, crowding: 'zone' }
  // It has no target, but stays in the queue so that `status` reports it.
  const [position] = byMachine
  return position !== undefined && dependsOnMachine(topology, m, staying)
    ? { position, crowding: 'machine' }
    : undefined
}

/** True if one of several machines has more than m members. */
export function dependsOnMachine(topology: Topology, m: number, copies: StripeCopies): boolean {
  return topology.members.count.machine > 1 && Math.max(...confinedTo(copies, 'machine').values()) > m
}

/** The positions of the members that share one of several machines, from the fullest machine down. */
function fromFullestMachine(topology: Topology, copies: StripeCopies): number[] {
  if (topology.members.count.machine === 1) return []
  const counts = confinedTo(copies, 'machine')
  return copies
    .map((own, position) => ({ position, members: counts.get(onlyDomainOf(own, 'machine') ?? '') ?? 0 }))
    .filter(({ members }) => members > 1)
    .sort((a, b) => b.members - a.members || b.position - a.position)
    .map(({ position }) => position)
}

/** Tests for a free node on which the member would share its machine with fewer others, and crowd no zone. */
export function relievesMachine(m: number, copies: StripeCopies, position: number): (target: NodeLocation) => boolean {
  const own = copies[position] ?? []
  const others = copies.toSpliced(position, 1)
  const beside = confinedTo(others, 'machine').get(onlyDomainOf(own, 'machine') ?? '') ?? 0
  const [onNode, onMachine, inZone] = [tally(copies, 'node'), tally(others, 'machine'), tally(others, 'zone')]
  return ({ node, machine, zone }) =>
    !onNode.has(node) &&
    (onMachine.get(machine) ?? 0) < beside &&
    ((inZone.get(zone) ?? 0) < m || zone === onlyDomainOf(own, 'zone'))
}

/** -1 if no member has to leave its zone. */
function zoneMoverOf(k: number, m: number, staying: StripeCopies): number {
  const zones = staying.map((own) => onlyDomainOf(own, 'zone'))
  const position = zones.findLastIndex((zone) => zone !== undefined && zones.filter((one) => one === zone).length > m)
  if (position >= 0) return position
  // One replica may give a member its own node, and another its zone. A third that gives both frees the two.
  return staying.findLastIndex(
    (own, i) => own.length > 1 && !own.some(({ disk }) => canDropCopy(k, staying, { position: i, disk })),
  )
}

/** Why this member has to move, if it does. */
export function crowdingOf(topology: Topology, stripe: StripeFacts): Crowding | undefined {
  if (stripe.summary !== undefined) return stripe.summary.crowding
  // The data members are about to have replicas beside each other anyway.
  if (stripe.isUnsealing) return undefined
  const mover = moverOf(topology, stripe, copiesOf(topology, stripe))
  return mover?.position === stripe.position ? mover.crowding : undefined
}

/** The number of members with a replica in each domain. */
export function tally(members: StripeCopies, by: keyof NodeLocation): Map<string, number> {
  const counts = new Map<string, number>()
  for (const copies of members) {
    for (const key of new Set(copies.map((copy) => copy[by]))) counts.set(key, (counts.get(key) ?? 0) + 1)
  }
  return counts
}
