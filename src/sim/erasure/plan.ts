/** Derives the scheme and the topology of a run with erasure coding from its seed. */

import { formatScheme, type Scheme } from '../../model/erasure/scheme.ts'
import type { Seeded } from '../world/seed.ts'

export interface ErasurePlan {
  readonly scheme: Scheme
  /** The age at which objects are converted. At 0, writers encode. */
  readonly afterMs: number
  readonly nodes: number
  /** Set if the nodes are too few for one member each. */
  readonly disksPerNode?: number
  /** Nodes are dealt to the zones in turn. */
  readonly zones: number
  /** Otherwise the policy is turned off after the faults, and all stripes must return to replicas. */
  readonly endsCoded: boolean
  /** Otherwise the leases of dead processes are released after the faults, which saves waiting half a minute. */
  readonly awaitsLeases: boolean
}

/** Schemes that are listed twice are drawn twice as often. */
const schemes: readonly Scheme[] = [
  { k: 2, m: 2 },
  { k: 2, m: 2 },
  { k: 3, m: 2 },
  { k: 3, m: 2 },
  { k: 4, m: 2 },
  { k: 4, m: 2 },
  { k: 4, m: 2 },
  { k: 3, m: 3 },
  { k: 4, m: 3 },
]

export function drawErasurePlan(random: Seeded): ErasurePlan {
  const scheme = random.pick(schemes)
  const members = scheme.k + scheme.m
  const zonesMin = Math.ceil(members / scheme.m)
  const plan = {
    scheme,
    afterMs: random.pick([0, 0, 0, 1000]),
    nodes: members + random.pick([0, 0, 1, 1, 2]),
    zones: random.pick([1, 1, zonesMin, zonesMin, zonesMin + 1]),
    endsCoded: random.chance(0.8),
    awaitsLeases: random.chance(0.1),
  }
  if (!random.chance(0.3)) return plan
  return { ...plan, nodes: 3, zones: plan.zones === 1 ? 1 : 3, disksPerNode: scheme.m + random.pick([0, 0, 1]) }
}

export function describeErasurePlan({ scheme, zones, endsCoded }: ErasurePlan): string {
  return `${formatScheme(scheme)} in ${zones} ${zones === 1 ? 'zone' : 'zones'}${endsCoded ? '' : ', then off'}`
}
