/**
 * The places that a stripe can take: a node or a disk for each member, at most m in one of several zones, machines and
 * nodes, and as evenly over the machines as that allows (docs/RULES.md, rule 24).
 */

import { diskStripesVersion, type MemberUnit, type PlacedScheme, type Scheme } from '../../model/erasure/scheme.ts'
import { groupedBy, type NodeDisks, type NodeLocation } from '../placement/spread.ts'

/** The most members of a stripe in one zone and on one machine. */
export type MemberLimits = Readonly<Record<'zone' | 'machine', number>>

/** A level with a single domain has no limit, because nothing survives its loss. */
export function limitsOf(nodes: readonly NodeLocation[], m: number): MemberLimits {
  const limit = (level: keyof MemberLimits): number =>
    nodes.some((node) => node[level] !== nodes[0]?.[level]) ? m : Number.POSITIVE_INFINITY
  return { zone: limit('zone'), machine: limit('machine') }
}

/**
 * Up to `width` of the nodes, earlier ones first. The machines take turns. A machine whose zones are full displaces a
 * node of a machine that is in another zone too, so no larger or more even layout exists.
 */
export function stripeLayout(nodes: readonly NodeLocation[], width: number, limits: MemberLimits): NodeLocation[] {
  const machines = groupedBy(nodes, 'machine')
  const chosen = new Set<NodeLocation>()
  const inZone = (zone: string): NodeLocation[] => [...chosen].filter((node) => node.zone === zone)
  const extend = (machine: string, tried: Set<string>): boolean => {
    const hasRoom = ({ zone }: NodeLocation): boolean => {
      if (tried.has(zone)) return false
      tried.add(zone)
      const there = inZone(zone)
      return there.length < limits.zone || there.some((other) => extend(other.machine, tried) && chosen.delete(other))
    }
    const next = machines.get(machine)?.find((node) => !chosen.has(node) && hasRoom(node))
    if (next !== undefined) chosen.add(next)
    return next !== undefined
  }
  for (let round = 0; round < Math.min(width, limits.machine); round++) {
    for (const machine of machines.keys()) if (chosen.size < width) extend(machine, new Set())
  }
  return [...chosen]
}

/** The level over which members are spread evenly. On a single machine, nodes with several members take its role. */
export type HostLevel = 'machine' | 'node'

export function hostLevelOf(nodes: readonly NodeLocation[], unit: MemberUnit): HostLevel {
  return unit === 'disk' && nodes.every(({ machine }) => machine === nodes[0]?.machine) ? 'node' : 'machine'
}

/** One entry for each node or disk that can take a member. Its `machine` is the domain at `level`. */
export function placesOf(
  nodes: readonly NodeDisks[],
  unit: MemberUnit,
  level: HostLevel = hostLevelOf(nodes, unit),
): readonly NodeLocation[] {
  if (unit === 'node') return nodes
  return nodes.flatMap((one) =>
    Array.from({ length: one.disks }, () => ({ zone: one.zone, machine: one[level], node: one.node })),
  )
}

/** The layout of the scheme in a cluster of these nodes. It has fewer than k + m if the scheme does not fit. */
export function layoutIn(nodes: readonly NodeDisks[], { k, m, unit }: PlacedScheme): NodeLocation[] {
  const places = placesOf(nodes, unit)
  return stripeLayout(places, k + m, limitsOf(places, m))
}

export function fitsIn(nodes: readonly NodeDisks[], scheme: PlacedScheme): boolean {
  return layoutIn(nodes, scheme).length === scheme.k + scheme.m
}

/**
 * How new stripes are placed. Members may share a node if that makes room for more of them. They also may if they share
 * machines of `holdfast server`, whose nodes follow from their cores: the successor of a machine may have fewer.
 */
export function placedScheme(
  nodes: readonly NodeDisks[],
  { k, m }: Scheme,
  clusterVersion: number,
  hasServers = false,
): PlacedScheme {
  if (clusterVersion < diskStripesVersion) return { k, m, unit: 'node' }
  const width = (unit: MemberUnit): number => layoutIn(nodes, { k, m, unit }).length
  const sharesServers = hasServers && sizesOf(nodes, 'machine').length < k + m
  return { k, m, unit: sharesServers || width('disk') > width('node') ? 'disk' : 'node' }
}

/** The failures of nodes that every whole stripe of a scheme that fits survives. */
export function nodesSurvived(nodes: readonly NodeDisks[], scheme: PlacedScheme): number {
  return scheme.unit === 'node' ? scheme.m : machinesSurvived(layoutIn(nodes, scheme), scheme.m)
}

/** The number of nodes in each domain. */
export function sizesOf(nodes: readonly NodeLocation[], level: keyof NodeLocation): number[] {
  return [...groupedBy(nodes, level).values()].map(({ length }) => length)
}

/** How many domains with these numbers of members may fail, if the stripe can lose `spare` members. */
export function failuresSurvived(sizes: readonly number[], spare: number): number {
  let lost = 0
  return sizes.toSorted((a, b) => b - a).filter((size) => (lost += size) <= spare).length
}

/** The machine failures that a whole stripe on these nodes survives. */
export function machinesSurvived(members: readonly NodeLocation[], m: number): number {
  return failuresSurvived(sizesOf(members, 'machine'), m)
}
