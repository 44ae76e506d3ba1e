/** Where the members of a stripe are by the leader's topology, and which of them has to move. */

import type { MemberUnit, PlacedScheme } from '../../../../model/erasure/scheme.ts'
import { type HostLevel, hostLevelOf } from '../../../../core/erasure/layout.ts'
import {
  canDropCopy,
  confinedTo,
  distinctOf,
  onlyDomainOf,
  type StripeCopies,
} from '../../../../core/erasure/stripe-health.ts'
import type { Stripe } from '../../../../core/meta/stripes/read.ts'
import { type DomainLevel, groupedBy, type NodeLocation, spanOf } from '../../../../core/placement/spread.ts'
import type { Topology } from '../../nodes/topology.ts'
import type { Crowding, StripeFacts } from '../chunk-facts.ts'

/** The valid, available replicas of each member. */
export function validCopiesOf(topology: Topology, { members }: Stripe): StripeCopies {
  return members.map(({ chunk }) => topology.counted(chunk?.replicas ?? []))
}

/** Like `validCopiesOf`. The settled members of a summary come last, each on a made-up disk. */
export function copiesOf(topology: Topology, { members, summary }: StripeFacts): StripeCopies {
  const listed = members.map((replicas) => topology.counted(replicas))
  return summary === undefined
    ? listed
    : [
        ...listed,
        ...summary.settled.map((zone, i) => [
          { disk: -1 - i, node: summary.nodes[i] ?? '', zone, machine: summary.machines[i] ?? '' },
        ]),
      ]
}

/** Leaves out the replicas on draining nodes and disks. */
export function stayingOf(topology: Topology, copies: StripeCopies): StripeCopies {
  return copies.map((own) => own.filter(({ disk }) => !topology.isDraining(disk)))
}

/**
 * The one member that moves next: the last of those that are in the way. Its new replica gives one more member a place
 * of its own, or takes one out of a crowded zone, or evens out the machines without crowding a zone. So the moves end.
 */
export function moverOf(
  topology: Topology,
  scheme: PlacedScheme,
  copies: StripeCopies,
): { readonly position: number; readonly crowding: Crowding } | undefined {
  const { k, m, unit } = scheme
  const staying = stayingOf(topology, copies)
  const present = staying.filter((own) => own.length > 0).length
  // A member that is missing or leaving needs a free node more, and may change what is crowded.
  if (present < k + m) return undefined
  const level = hostLevelOf(topology.members.nodes, unit)
  const free = (): NodeLocation[] => nodesWithPlace(topology, staying, unit)
  const distinct = distinctOf(staying, unit)
  if (distinct < present) {
    const sharing = [...staying.keys()].filter((i) => distinctOf(staying.toSpliced(i, 1), unit) === distinct)
    const hasTarget = (i: number): boolean => !free().every(crowdsHost(topology, scheme, staying.toSpliced(i, 1)))
    return { position: sharing.findLast(hasTarget) ?? (sharing.at(-1) as number), crowding: unit }
  }
  const byMachine = fromFullestHost(topology, staying, level)
  const hasRelief = (position: number): boolean => free().some(relievesHost(m, staying, position, level))
  const crowded = isEven(topology, staying, level) ? [] : byMachine
  const movable = [...crowded, ...untrimmable(scheme, staying)].find(hasRelief)
  if (movable !== undefined) return { position: movable, crowding: 'machine' }
  const inZone = topology.live.count.zone * m < k + m ? -1 : zoneMoverOf(scheme, staying)
  if (inZone >= 0) return { position: inZone, crowding: 'zone' }
  // It has no target, but stays in the queue so that `status` reports it.
  const [position] = byMachine
  return position !== undefined && Math.max(...confinedTo(staying, level).values()) > m
    ? { position, crowding: 'machine' }
    : undefined
}

/** True if one of several machines has more than m members. */
export function dependsOnMachine(topology: Topology, m: number, copies: StripeCopies): boolean {
  return topology.members.count.machine > 1 && Math.max(...confinedTo(copies, 'machine').values()) > m
}

/** Tests for a place on one of several machines that has m of the `others` already. */
export function crowdsHost(
  { members }: Topology,
  { m, unit }: PlacedScheme,
  others: StripeCopies,
): (target: NodeLocation) => boolean {
  const level = hostLevelOf(members.nodes, unit)
  const counts = confinedTo(others, level)
  return (target) => members.count[level] > 1 && (counts.get(target[level]) ?? 0) >= m
}

/** The live nodes on which one more member would have a place of its own. */
function nodesWithPlace({ live }: Topology, copies: StripeCopies, unit: MemberUnit): NodeLocation[] {
  const taken = groupedBy(copies.flat(), 'node')
  return live.nodes.filter(({ node, disks }) => spanOf(taken.get(node) ?? [], 'disk') < (unit === 'node' ? 1 : disks))
}

/** True if no move could even out the machines. It spares most stripes of a small cluster the search for one. */
function isEven({ members }: Topology, copies: StripeCopies, level: HostLevel): boolean {
  const sizes = [...confinedTo(copies, level).values()]
  return sizes.length === members.count[level] && Math.max(...sizes) - Math.min(...sizes) < 2
}

/** The positions of the members that share one of several machines, from the fullest machine down. */
function fromFullestHost(topology: Topology, copies: StripeCopies, level: HostLevel): number[] {
  if (topology.members.count[level] === 1) return []
  const counts = confinedTo(copies, level)
  return copies
    .map((own, position) => ({ position, members: counts.get(onlyDomainOf(own, level) ?? '') ?? 0 }))
    .filter(({ members }) => members > 1)
    .sort((a, b) => b.members - a.members || b.position - a.position)
    .map(({ position }) => position)
}

/** Tests for a node on which the member would share its machine with fewer others, and crowd no zone. */
export function relievesHost(
  m: number,
  copies: StripeCopies,
  position: number,
  level: HostLevel,
): (target: NodeLocation) => boolean {
  const own = copies[position] ?? []
  const others = copies.toSpliced(position, 1)
  const confined = confinedTo(others, level)
  const beside = Math.min(...own.map((copy) => confined.get(copy[level]) ?? 0))
  const [onHost, inZone] = [tally(others, level), tally(others, 'zone')]
  return ({ [level]: host, zone }) =>
    (onHost.get(host) ?? 0) < beside && ((inZone.get(zone) ?? 0) < m || zone === onlyDomainOf(own, 'zone'))
}

/** -1 if no member has to leave its zone. */
function zoneMoverOf(scheme: PlacedScheme, staying: StripeCopies): number {
  const zones = staying.map((own) => onlyDomainOf(own, 'zone'))
  const position = zones.findLastIndex(
    (zone) => zone !== undefined && zones.filter((one) => one === zone).length > scheme.m,
  )
  return position >= 0 ? position : (untrimmable(scheme, staying).at(-1) ?? -1)
}

/** The members that need two replicas, because each alone would crowd some domain. A third in a better place frees both. */
function untrimmable(scheme: PlacedScheme, staying: StripeCopies): number[] {
  return staying.flatMap((own, position) =>
    own.length > 1 && !own.some(({ disk }) => canDropCopy(scheme, staying, { position, disk })) ? position : [],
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
export function tally(members: StripeCopies, by: DomainLevel): Map<string | number, number> {
  const counts = new Map<string | number, number>()
  for (const copies of members) {
    for (const key of new Set(copies.map((copy) => copy[by]))) counts.set(key, (counts.get(key) ?? 0) + 1)
  }
  return counts
}
