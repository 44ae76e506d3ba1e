/**
 * Whether a cluster can hold a scheme, and which failures the scheme survives there.
 *
 * Only what the rule of layout.ts guarantees for every stripe is promised.
 */

import {
  diskStripesVersion,
  erasureLimits,
  formatScheme,
  type PlacedScheme,
  type Scheme,
} from '../../model/erasure/scheme.ts'
import type { ErasureTolerance } from '../../model/erasure/tolerance.ts'
import type { NodeDisks, NodeLocation } from '../placement/spread.ts'
import {
  fitsIn,
  hostLevelOf,
  layoutIn,
  limitsOf,
  machinesSurvived,
  nodesSurvived,
  placedScheme,
  placesOf,
  sizesOf,
  stripeLayout,
} from './layout.ts'

/** The number of storage nodes in service in each zone that has any. */
type ZoneSizes = readonly number[]

const replicas = 3

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

function count(amount: number, noun: string): string {
  return `${amount} ${noun}${amount === 1 ? '' : 's'}`
}

/** The most members of one stripe that the zones can take. */
function places(zones: ZoneSizes, m: number): number {
  return sum(zones.length > 1 ? zones.map((nodes) => Math.min(nodes, m)) : zones)
}

/** The scheme that fits and is nearest to `wanted`. Keeping the number of tolerated failures comes first. */
function nearestFit(wanted: Scheme, nodes: readonly NodeDisks[], version: number): PlacedScheme | undefined {
  const fitting: PlacedScheme[] = []
  for (let m = erasureLimits.parityMin; m <= erasureLimits.parityMax; m++) {
    for (let k = m; k <= erasureLimits.dataMax; k++) {
      const placed = placedScheme(nodes, { k, m }, version)
      if (fitsIn(nodes, placed)) fitting.push(placed)
    }
  }
  const apart = (scheme: Scheme, part: keyof Scheme): number => Math.abs(scheme[part] - wanted[part])
  return fitting.sort((a, b) => apart(a, 'm') - apart(b, 'm') || apart(a, 'k') - apart(b, 'k'))[0]
}

/** The scheme to suggest for a cluster: 4+2, or the nearest that fits. */
export function offeredScheme(nodes: readonly NodeDisks[], clusterVersion: number): PlacedScheme | undefined {
  return nearestFit({ k: 4, m: 2 }, nodes, clusterVersion)
}

/** Undefined if no number of disks in the present nodes would do. */
function missingDisks({ k, m }: Scheme, nodes: readonly NodeDisks[]): string | undefined {
  const scheme = { k, m, unit: 'disk' } as const
  if (
    !fitsIn(
      nodes.map((node) => ({ ...node, disks: k + m })),
      scheme,
    )
  )
    return undefined
  const taken = layoutIn(nodes, scheme).length
  const level = sizesOf(nodes, 'zone').length > 1 ? 'zone' : hostLevelOf(nodes, 'disk')
  const [limit, where] =
    nodes.length > 1 ? [`, at most ${m} in one ${level}`, ` to ${level}s that have fewer than ${m}`] : ['', '']
  return `it needs ${k + m} disks${limit}, and the cluster has ${taken} that count: add ${count(k + m - taken, 'disk')}${where}`
}

/** For a cluster with too few domains at some level, however many disks they have. */
function missingDomains({ k, m }: Scheme, nodes: readonly NodeDisks[]): string {
  const [zones, needed] = [sizesOf(nodes, 'zone').length, Math.ceil((k + m) / m)]
  const level = zones > 1 && zones < needed ? 'zone' : hostLevelOf(nodes, 'disk')
  const missing = count(Math.max(1, needed - sizesOf(nodes, level).length), level)
  return `a stripe has ${k + m} chunks, at most ${m} in one ${level}: add ${missing} with ${m} disks or more`
}

function whatIsMissing(scheme: PlacedScheme, nodes: readonly NodeDisks[], version: number): string {
  const disks = missingDisks(scheme, nodes)
  if (scheme.unit === 'disk') return disks ?? missingDomains(scheme, nodes)
  if (disks === undefined) return missingNodes(scheme, nodes)
  return version >= diskStripesVersion ? disks : `${disks}, and run "holdfast upgrade"`
}

function missingNodes({ k, m }: Scheme, cluster: readonly NodeDisks[]): string {
  const members = k + m
  const zones = sizesOf(cluster, 'zone')
  if (places(zones, m) >= members) {
    const taken = layoutIn(cluster, { k, m, unit: 'node' }).length
    const room = `the ${sizesOf(cluster, 'machine').length} machines can take only ${taken}`
    return `a stripe has ${members} chunks, at most ${m} on a machine, and ${room}: add ${count(members - taken, 'node')} on new machines or on those that have fewer than ${m}`
  }
  const nodes = sum(zones)
  const zonesNeeded = Math.ceil(members / m)
  const lacksZones = zones.length > 1 && zones.length < zonesNeeded
  const missing = count(members - places(zones, m), 'node')
  const remedy = lacksZones
    ? `add ${missing}, so that there are ${zonesNeeded} zones or more`
    : `add ${missing}${zones.length > 1 ? ` to zones that have fewer than ${m}` : ''}`
  if (nodes < members) return `it needs ${members} storage nodes in service, and the cluster has ${nodes}: ${remedy}`
  const room = `the ${zones.length} zones can take only ${places(zones, m)}`
  return `a stripe has ${members} chunks, at most ${m} in a zone, and ${room}: ${remedy}`
}

/** Why the cluster cannot hold the scheme, with a remedy. Undefined if it can. */
export function whyUnfit(
  scheme: Scheme,
  nodes: readonly NodeDisks[],
  scatterWidth: number,
  version: number,
): string | undefined {
  if (scatterWidth > 0) {
    const conflict = `stripes would span the groups of nodes that --scatter-width ${scatterWidth} keeps apart`
    return `${conflict}: restart the meta nodes without that option, or keep replicas`
  }
  const placed = placedScheme(nodes, scheme, version)
  if (fitsIn(nodes, placed)) return undefined
  if (fitsIn(nodes, { ...scheme, unit: 'disk' })) {
    const needs = `stripes that use several disks of a node need cluster version ${diskStripesVersion}, and the cluster runs ${version}`
    return `${needs}: install this release on all machines, run "holdfast upgrade", and set the policy again`
  }
  const other = nearestFit(scheme, nodes, version)
  const instead = other === undefined ? '; no scheme fits this cluster' : `, or use ${formatScheme(other)}, which fits`
  return `${whatIsMissing(placed, nodes, version)}${instead}`
}

/** For a scheme that fits. */
export function toleranceOf(scheme: PlacedScheme, cluster: readonly NodeDisks[]): ErasureTolerance {
  const { k, m, unit } = scheme
  const zones = sizesOf(cluster, 'zone').length
  const machines = sizesOf(cluster, 'machine').length
  const all = placesOf(cluster, unit)
  const layoutOn = (some: readonly NodeLocation[]): NodeLocation[] => stripeLayout(some, k + m, limitsOf(all, m))
  const layout = layoutOn(all)
  const fitsWithout = (isLost: (place: NodeLocation) => boolean): boolean =>
    layoutOn(all.filter((place) => !isLost(place))).length === k + m
  const most = (level: keyof NodeLocation): number => Math.max(...sizesOf(all, level))
  const isZoned = zones > 1
  return {
    nodes: cluster.length,
    zones,
    machines,
    survivesMachines: machines > 1 ? machinesSurvived(layout, m) : 0,
    survives: {
      nodes: nodesSurvived(cluster, scheme),
      zone: isZoned,
      zoneAndNode: isZoned && most('zone') + most('node') <= m,
    },
    replicasSurvive: { nodes: Math.min(replicas, cluster.length) - 1, zone: isZoned, zoneAndNode: zones >= replicas },
    spareNodes: Math.max(0, cluster.length - (k + m)),
    canRebuild: layout.every((lost) => fitsWithout(({ node }) => node === lost.node)),
    spacePerByte: (k + m) / k,
    ...(unit === 'disk' && {
      acrossDisks: {
        disks: all.length,
        survives: m,
        canRebuild: layout.every((lost) => fitsWithout((place) => place === lost)),
      },
    }),
  }
}
