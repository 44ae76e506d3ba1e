/**
 * The further failures that every live chunk survives, by its actual placement. The repair queue has each chunk that is
 * spread worse than the live disks allow, so the topology gives the figures for all others.
 */

import {
  failuresSurvived,
  fitsIn,
  layoutIn,
  machinesSurvived,
  placesOf,
  sizesOf,
} from '../../../core/erasure/layout.ts'
import { stripeHealth, stripeSurvives } from '../../../core/erasure/stripe-health.ts'
import { type DomainLevel, type FailureDomains, spanOf } from '../../../core/placement/spread.ts'
import type { PlacedScheme } from '../../../model/erasure/scheme.ts'
import type { Topology } from '../nodes/topology.ts'
import type { ChunkFacts } from '../repair/chunk-facts.ts'
import type { Repair } from '../repair/repair.ts'
import { queuedIn } from '../repair/spread/exposure.ts'
import { copiesOf } from '../repair/stripes/spread.ts'

type Tolerance = (level: DomainLevel) => number

/** Infinite without data. Valid only once the disks are scanned. */
export async function dataTolerance(topology: Topology, repair: Repair): Promise<Record<DomainLevel, number>> {
  const wanted = await repair.minReplication.find()
  const schemes = await repair.members.schemes()
  const all: Tolerance[] = repair.lost.size > 0 ? [() => 0] : []
  if (wanted !== undefined) {
    all.push(ofReplicas(topology.live, wanted), ...schemes.map((scheme) => ofScheme(topology.live, scheme)))
    for (const { facts } of queuedIn(repair.queue)) if (facts.keptMs === undefined) all.push(ofQueued(topology, facts))
  }
  const least: Tolerance = (level) =>
    all.reduce((min, one) => Math.min(min, Math.max(0, one(level))), Number.POSITIVE_INFINITY)
  return { disk: least('disk'), node: least('node'), machine: least('machine'), zone: least('zone') }
}

function ofQueued(topology: Topology, { replicas, stripe }: ChunkFacts): Tolerance {
  if (stripe === undefined) {
    const counted = topology.counted(replicas)
    return (level) => spanOf(counted, level) - 1
  }
  const copies = copiesOf(topology, stripe)
  const { spare } = stripeHealth(stripe.k, copies, stripe.unit)
  return (level) => (level === 'disk' || level === stripe.unit ? spare : stripeSurvives(stripe.k, copies, level))
}

function ofReplicas({ count, isNested }: FailureDomains, wanted: number): Tolerance {
  // If machines are spread over three zones or more, single moves are only sure to reach a second machine.
  const machines = isNested || count.zone < 3 ? count.machine : 2
  return (level) => Math.min(wanted, level === 'machine' ? machines : count[level]) - 1
}

function ofScheme({ nodes, count, isNested }: FailureDomains, scheme: PlacedScheme): Tolerance {
  const { k, m, unit } = scheme
  return (level) => {
    if (level === 'disk' || level === unit) return m
    if (count[level] * m < k + m) return 0
    if (level !== 'zone' && isNested && fitsIn(nodes, scheme)) return machinesSurvived(layoutIn(nodes, scheme), m)
    // A stripe with more than m members in one domain is queued.
    const most = sizesOf(placesOf(nodes, unit, 'machine'), level).map((size) => Math.min(size, m))
    return failuresSurvived(most, m)
  }
}
