/**
 * Checks that the cluster keeps room for its stripes: k + m nodes or disks, with at most m members in a zone or on a
 * machine. The buckets' totals list the schemes in use, so no stripe is read.
 */

import type { Stripe } from '../../../core/meta/stripes/read.ts'
import { majority } from '../../../model/limits.ts'
import { type HostLevel, hostLevelOf, machinesSurvived, placesOf, stripeLayout } from '../../../core/erasure/layout.ts'
import type { DiskLocation, NodeDisks, NodeLocation } from '../../../core/placement/spread.ts'
import type { StripeCopies } from '../../../core/erasure/stripe-health.ts'
import { type BucketErasureRecord, sealedSchemes } from '../../../core/meta/stripes/schema.ts'
import { formatScheme, type PlacedScheme } from '../../../model/erasure/scheme.ts'
import type { DiskNumber, NodeId } from '../../../model/ids.ts'
import type { Mode } from '../../../model/states.ts'
import type { Topology } from '../nodes/topology.ts'
import { comesBack, locationOfNode, type NodeView } from '../nodes/views.ts'
import { tally } from '../repair/stripes/spread.ts'

/**
 * Why a policy or a sealed stripe would no longer fit without the nodes, with advice. Empty if all would. A node that
 * is down offers no room now, so it can always be replaced.
 */
export function erasureRefusedWithout(
  topology: Topology,
  modes: ReadonlyMap<NodeId, Mode>,
  buckets: readonly { readonly record: BucketErasureRecord }[],
  nodes: readonly NodeView[],
): string {
  const serves = (number: DiskNumber): boolean => {
    const disk = topology.disks.get(number)
    return disk !== undefined && comesBack(disk) && disk.record.drain === undefined
  }
  const withDisks = (node: NodeView): NodeDisks => ({
    ...locationOfNode(node),
    disks: node.record.disks.filter(serves).length,
  })
  const leaving = nodes.filter(({ health }) => health !== 'down').map(withDisks)
  if (leaving.length === 0) return ''
  const stays = ({ id, health }: NodeView): boolean =>
    modes.get(id) === 'maintenance' || (modes.get(id) === 'active' && health !== 'down')
  const staying = [...topology.nodes.values()].filter((other) => !nodes.includes(other) && stays(other)).map(withDisks)
  for (const { record } of buckets) {
    const policies = record.policy.map((policy) => topology.placedScheme(policy))
    for (const scheme of [...policies, ...sealedSchemes(record)]) {
      const level = hostLevelOf([...staying, ...leaving], scheme.unit)
      const problem = problemWith(scheme, placesOf(staying, scheme.unit, level), placesOf(leaving, scheme.unit, level))
      if (problem === '') continue
      const unseal = record.policy.length > 0 ? `run "holdfast erasure off ${record.name}" and wait` : 'wait'
      return `bucket ${record.name} uses erasure coding ${formatScheme(scheme)}, ${problem}, or ${unseal} until its data is replicated again`
    }
  }
  return ''
}

function problemWith(
  { k, m, unit }: PlacedScheme,
  staying: readonly NodeLocation[],
  leaving: readonly NodeLocation[],
): string {
  const width = k + m
  if (staying.length < width) return `which needs ${width} ${unit}s, but ${staying.length} would be left: add a node`
  const all = [...staying, ...leaving]
  const zone = stripeLayout(all, width, { zone: m, machine: width }).length === width ? m : width
  const before = stripeLayout(all, width, { zone, machine: width })
  const after = stripeLayout(staying, width, { zone, machine: width })
  if (after.length < width)
    return `and some zone would hold more than ${m} members of a stripe: add a node in zone ${leaving[0]?.zone}`
  if (machinesSurvived(after, m) >= machinesSurvived(before, m)) return ''
  if (unit === 'disk') return `and its stripes would survive fewer failures: add a machine with ${m} disks or more`
  return `and its stripes would survive fewer machine failures: add a node on ${leaving[0]?.machine} or on a new machine`
}

/**
 * The least of `spare + 1` that maintenance of `disks` must leave a stripe. `left`: the replicas that stay in service.
 * Where a machine has several members, its maintenance may take every spare one, unless a member is missing elsewhere.
 */
export function memberFloor(
  topology: Topology,
  stripe: Stripe,
  left: StripeCopies,
  disks: readonly DiskNumber[],
): number {
  const { k, m, unit, members } = stripe
  const level = hostLevelOf(topology.members.nodes, unit)
  const hostOf = (disk: DiskNumber): string | undefined => topology.locationOf(disk)?.[level]
  const hosts = topology.members.count[level]
  const lacksOnlyHost = members.every(
    ({ chunk }, i) =>
      left[i]?.length !== 0 || chunk?.replicas.some(({ disk }) => hostOf(disk) === hostOf(disks[0] ?? 0)),
  )
  return hosts > 1 && hosts < k + m && lacksOnlyHost ? 1 : majority(m + 1)
}

/** True when the member at `position` may move to `target`: a free place on no fuller machine, in a zone that has room. */
export function canMoveTo(
  level: HostLevel,
  { m, unit }: PlacedScheme,
  copies: StripeCopies,
  position: number,
  target: DiskLocation,
): boolean {
  const others = copies.toSpliced(position, 1)
  const onHost = tally(others, level)
  if ((onHost.get(target[level]) ?? 0) > (onHost.get(copies[position]?.[0]?.[level] ?? '') ?? 0)) return false
  if (others.flat().some((copy) => copy[unit] === target[unit])) return false
  const inZone = copies.flatMap((own, i) => (own.some(({ zone }) => zone === target.zone) ? [i] : []))
  return inZone.includes(position) || inZone.length < m
}
