/**
 * Decides which changes of the topology need a scan of every disk. A chunk that was spread as well as possible is in no
 * queue and has no replica on the new machine, so nothing else would find it.
 */

import { erasureLimits } from '../../../../model/erasure/scheme.ts'
import { type FailureDomains, type NodeDisks, overlapOf } from '../../../../core/placement/spread.ts'
import { limits } from '../../../../model/limits.ts'
import type { Topology } from '../../nodes/topology.ts'

type Domains = Pick<Topology, 'live' | 'members'>

export class DomainWatch {
  #seen: Domains

  constructor({ live, members }: Domains) {
    this.#seen = { live, members }
  }

  /** True if a chunk that was well spread at the previous call may not be now. */
  needsScan({ live, members }: Domains, hasStripes: boolean): boolean {
    const before = this.#seen
    this.#seen = { live, members }
    if (hasMoved(before.members, members) || spreadsBetter(before.live, live)) return true
    if (spreadsBetter(before.members, members)) return true
    const known = new Set(before.live.nodes.map(({ node }) => node))
    const hasJoined = live.nodes.some(({ node }) => !known.has(node))
    if (hasJoined && !live.isNested) return true
    if (hasStripes && members.count.node > 1 && gainsPlace(before.members, members)) return true
    // Each member needs a node, so any node can decide how evenly a stripe fits on the machines.
    const { machine, node } = members.count
    return hasStripes && machine > 1 && node > machine && (hasJoined || node !== before.members.count.node)
  }
}

/** True if a node with few disks got one, or a node joined those with several. Stripes across disks may spread further. */
function gainsPlace(before: FailureDomains, after: FailureDomains): boolean {
  const known = new Map(before.nodes.map(({ node, disks }) => [node, disks]))
  const gains = ({ node, disks }: NodeDisks): boolean =>
    (known.get(node) ?? 0) < Math.min(disks, erasureLimits.parityMax)
  return after.count.disk > after.count.node && after.nodes.some(gains)
}

function hasMoved(before: FailureDomains, after: FailureDomains): boolean {
  const known = new Map(before.nodes.map((one) => [one.node, one]))
  return after.nodes.some(({ node, zone, machine }) => {
    const old = known.get(node)
    return old !== undefined && (old.zone !== zone || old.machine !== machine)
  })
}

function spreadsBetter(before: FailureDomains, after: FailureDomains): boolean {
  for (let wanted = 2; wanted <= Math.min(limits.replicasMax, after.count.disk); wanted++) {
    if (overlapOf(after.best(wanted)) < overlapOf(before.best(wanted))) return true
  }
  return after.count.zone > before.count.zone
}
