/**
 * Chooses the disks for the stripes that writers encode themselves.
 *
 * Invariant: it offers only whole stripes that the converter would seal too. Otherwise it offers none, and never an error,
 * so that the writer stores replicas.
 */

import { hostLevelOf, limitsOf, stripeLayout } from '../../../core/erasure/layout.ts'
import { stripeHealth, stripeSurvives } from '../../../core/erasure/stripe-health.ts'
import type { DiskLocation } from '../../../core/placement/spread.ts'
import { codedWritesVersion, isValidScheme, type PlacedScheme, type Scheme } from '../../../model/erasure/scheme.ts'
import { StoreError } from '../../../model/errors.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { fittedScheme, isSpreadEnough } from '../erasure/readiness.ts'
import type { Topology } from '../nodes/topology.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

/** A batch takes time in proportion to its stripes and the cluster's disks. */
const stripesMax = 32

/** True if a writer with this replication factor may put the members of a stripe on these disks. */
export function isGoodLayout(
  { config }: LeaderContext,
  topology: Topology,
  { m, unit, copies }: Omit<PlacedScheme, 'k'> & { readonly copies: number },
  places: readonly DiskLocation[],
): boolean {
  const [k, members] = [places.length - m, places.map((place) => [place])]
  const { isWhole, zoneSpare } = stripeHealth(k, members, unit)
  if (!isWhole || (zoneSpare < 0 && topology.memberZones > 1)) return false
  // Replicas in n zones survive the loss of all but one.
  if (stripeSurvives(k, members, 'zone') + 1 < Math.min(config.placement.minZones, copies)) return false
  return isSpreadEnough(topology, places, m, unit)
}

/** In a random order that prefers the disks with more room. */
function drawDisks(context: LeaderContext, topology: Topology, exclude: readonly DiskNumber[]): DiskLocation[] {
  const drawn = [...topology.disks.values()].flatMap(({ number, record, healthy, weight }) => {
    const isUsable = weight > 0 && healthy && record.reconciled && !exclude.includes(number)
    const place = isUsable ? topology.locationOf(number) : undefined
    return place === undefined ? [] : [{ place, rank: -Math.log(1 - context.env.entropy.unit()) / weight }]
  })
  return drawn.sort((a, b) => a.rank - b.rank).map(({ place }) => place)
}

/** The machines take turns, so the first disks of a layout also suit a narrower stripe. */
function layoutOf(topology: Topology, { k, m, unit }: PlacedScheme, disks: readonly DiskLocation[]): DiskLocation[] {
  const { nodes } = topology.members
  const level = hostLevelOf(nodes, unit)
  const taken = new Set<DiskLocation[typeof unit]>()
  const distinct = disks.filter((disk) => !taken.has(disk[unit]) && taken.add(disk[unit]))
  const places = new Map(distinct.map((disk) => [{ zone: disk.zone, node: disk.node, machine: disk[level] }, disk]))
  const limits = { ...limitsOf(nodes, m), machine: k + m }
  return stripeLayout([...places.keys()], k + m, limits).flatMap((place) => places.get(place) ?? [])
}

function isOff({ version, config }: LeaderContext, topology: Topology, copies: number): boolean {
  if (topology.pair.writing !== undefined) return true
  return version < codedWritesVersion || config.placement.scatterWidth > 0 || topology.limited(copies) < copies
}

/** Of these disks, those for a stripe, or the one for the member that `have` lacks. Empty if they are too few. */
export function chooseStripe(
  context: LeaderContext,
  topology: Topology,
  { copies, have }: Pick<holdfast.v1.PlaceRequest, 'copies' | 'have'>,
  policy: Scheme,
  disks: readonly DiskLocation[],
): DiskLocation[] {
  if (isOff(context, topology, copies)) return []
  const scheme = { ...fittedScheme(topology, policy), copies }
  if (have.length > 0) {
    const others = have.flatMap((disk) => topology.locationOf(disk) ?? [])
    const mayFit = others.length === have.length && have.length + 1 >= 2 * scheme.m
    const spare = disks.find((disk) => mayFit && isGoodLayout(context, topology, scheme, [...others, disk]))
    return spare === undefined ? [] : [spare]
  }
  const layout = layoutOf(topology, scheme, disks)
  return layout.length === scheme.k + scheme.m && isGoodLayout(context, topology, scheme, layout) ? layout : []
}

/** With `have`, which are the other members of one stripe, it places only the missing member. */
export function placeStripes(
  context: LeaderContext,
  topology: Topology,
  { chunks, copies, chunkBytes, exclude, have }: holdfast.v1.PlaceRequest,
  { data: k, parity: m }: holdfast.v1.StripeScheme,
): holdfast.v1.PlaceReply.$Properties {
  if (!isValidScheme({ k, m }) || have.length >= k + m)
    throw new StoreError('INVALID_ARGUMENT', 'field stripe is not valid: give the scheme of the policy')
  const choose = (): DiskLocation[] =>
    chooseStripe(context, topology, { copies, have }, { k, m }, drawDisks(context, topology, exclude))
  const placements: { disks: DiskNumber[] }[] = []
  while (placements.length < Math.min(chunks, stripesMax)) {
    const disks = choose().map(({ disk }) => disk)
    if (disks.length === 0) break
    for (const disk of disks) topology.placed(disk, chunkBytes)
    placements.push({ disks })
  }
  return { placements, disks: topology.addresses(placements.flatMap(({ disks }) => disks)) }
}
