/** Describes a member of a stripe for `chunk why`. Its single replica is no cause for alarm. */

import type { Stripe } from '../../../core/meta/stripes/read.ts'
import { formatScheme } from '../../../model/erasure/scheme.ts'
import type { Topology } from '../nodes/topology.ts'
import { memberFactsOf } from '../repair/chunk-facts.ts'
import { mayReturn } from '../repair/lost-chunks.ts'
import { canDecode, healthOf, redundancyOf } from '../repair/redundancy.ts'
import { crowdingOf } from '../repair/stripes/spread.ts'

const crowdingTexts = {
  node: 'shares its node with another member',
  disk: 'shares its disk with another member',
  machine: 'its machine has too many members',
  zone: 'its zone has too many members',
} as const

/** For example "data member 2 of a 4+2 stripe". Data and parity members are each numbered from 1. */
export function roleOf(stripe: Stripe, position: number): string {
  const role = position < stripe.k ? `data member ${position + 1}` : `parity member ${position - stripe.k + 1}`
  return `${role} of a ${formatScheme(stripe)} stripe`
}

/** The member's state in one line. `repairOf` describes what the repair queue does about a need. */
export function memberSummary(
  topology: Topology,
  stripe: Stripe,
  position: number,
  repairOf: (need: string) => string,
): string {
  const facts = memberFactsOf(stripe, position)
  const { need, counted, spared } = redundancyOf(topology, facts)
  if (need === 'checking') return repairOf(need)
  if (counted.length === 0 && spared.length > 0) return `only a replica pending deletion is left; ${repairOf(need)}`
  if (counted.length === 0) {
    if (canDecode(topology, facts.stripe)) return `missing, but the other members decode it; ${repairOf(need)}`
    const returning = facts.stripe.members.filter((replicas) => mayReturn(replicas, topology)).length
    const lacks = `missing, and fewer than ${stripe.k} members are available`
    if (returning >= stripe.k) return `${lacks}: it is available again when enough of their disks return`
    if (mayReturn(facts.replicas, topology)) return `${lacks}: it is available again only when its own disk returns`
    return `${lacks}, even if every disk returns: upload the object again from another source`
  }
  if (counted.length < facts.wanted) return `intact, and returning to ${facts.wanted} replicas; ${repairOf(need)}`
  if (need === 'none') return healthOf(topology, facts.stripe).isWhole ? 'intact; nothing to repair' : 'intact'
  const crowding = crowdingOf(topology, facts.stripe)
  return `intact${crowding === undefined ? '' : `, but ${crowdingTexts[crowding]}`}; ${repairOf(need)}`
}
