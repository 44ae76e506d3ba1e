/**
 * Ranks the disks that could take a member of a stripe.
 *
 * Invariants: a member goes beside another only if it is missing and the stripe has no spare. A zone gets more than m
 * members only if no other can take one. A copy that is under way counts as made.
 */

import type { StripeCopies } from '../../../../core/erasure/stripe-health.ts'
import type { DiskNumber, NodeId, ZoneId } from '../../../../model/ids.ts'
import type { Topology } from '../../nodes/topology.ts'
import type { MemberFacts } from '../chunk-facts.ts'
import { copiesOf, crowdingOf, distinctOf, stayingOf } from './spread.ts'

export interface Candidate {
  readonly disk: DiskNumber
  readonly node: NodeId
  /** Lower is better. */
  readonly rank: number
}

/** A rank is the sum of what is wrong with a node. */
const hasSurplusCopy = 1
const inFullZone = 2
export const besideMember = 4

/** The disks in service that may take the member. `underWay`: the targets of running copies of the other members. */
export function candidatesFor(topology: Topology, facts: MemberFacts, underWay: readonly DiskNumber[]): Candidate[] {
  const rankOf = rankingFor(topology, facts, underWay)
  const taken = facts.replicas.filter(({ state }) => state !== 'corrupt' && state !== 'missing')
  const candidates: Candidate[] = []
  for (const { id: node, record } of topology.nodes.values()) {
    const rank = rankOf(node, record.zone)
    if (rank === undefined) continue
    for (const disk of record.disks) {
      if (topology.eligible(disk) && !taken.some((one) => one.disk === disk)) candidates.push({ disk, node, rank })
    }
  }
  return candidates
}

/** The rank is undefined for a node that must not take the member. */
function rankingFor(
  topology: Topology,
  { stripe, moving }: MemberFacts,
  underWay: readonly DiskNumber[],
): (node: NodeId, zone: ZoneId) => number | undefined {
  const copies = copiesOf(topology, stripe)
  const own = copies[stripe.position] ?? []
  const coming: StripeCopies = underWay.map((disk) => {
    const node = topology.nodeOf(disk)
    return node === undefined ? [] : [{ disk, node: node.id, zone: node.record.zone }]
  })
  const others = stayingOf(topology, copies.toSpliced(stripe.position, 1))
  const onNode = tally([...others, ...coming], 'node')
  const inZone = tally([...others, ...coming], 'zone')
  const hasSpare = distinctOf([...copies, ...coming]) > stripe.k
  // An unsealed data member is about to have replicas beside the others anyway.
  const mayShare = own.length === 0 && (!hasSpare || (stripe.isUnsealing && !stripe.isParity))
  const leavesZone = own.length > 0 && crowdingOf(topology, stripe) === 'zone'
  const isBalanced = own.some(({ disk }) => disk === moving)
  const distinct = distinctOf(others)
  return (node, zone) => {
    if (own.some((copy) => copy.node === node && copy.disk !== moving)) return undefined
    const isFull = (inZone.get(zone) ?? 0) >= stripe.m
    if (isFull && (leavesZone || (isBalanced && own.every((copy) => copy.zone !== zone)))) return undefined
    const rank = isFull ? inFullZone : 0
    const members = onNode.get(node) ?? 0
    if (members === 0) return rank
    if (leavesZone || isBalanced) return undefined
    // A surplus replica is trimmed only from a whole stripe, so it must not keep the stripe from becoming whole.
    if (coming.length === 0 && distinctOf([...others, [{ disk: 0, node, zone }]]) > distinct)
      return rank + hasSurplusCopy
    return mayShare ? rank + besideMember * members : undefined
  }
}

/** The number of members with a replica on each node, or in each zone. */
function tally(members: StripeCopies, by: 'node' | 'zone'): Map<string, number> {
  const counts = new Map<string, number>()
  for (const copies of members) {
    for (const key of new Set(copies.map((copy) => copy[by]))) counts.set(key, (counts.get(key) ?? 0) + 1)
  }
  return counts
}
