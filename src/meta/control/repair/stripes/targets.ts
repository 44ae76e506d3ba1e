/**
 * Ranks the disks that could take a member of a stripe.
 *
 * Invariants: a member goes beside another only if it is missing and the stripe has no spare. A zone gets more than m
 * members only if no other can take one. After that, the machine with the fewest members is best.
 * A copy that is under way counts as made.
 */

import { fitsIn } from '../../../../core/erasure/layout.ts'
import type { NodeLocation } from '../../../../core/placement/spread.ts'
import type { StripeCopies } from '../../../../core/erasure/stripe-health.ts'
import type { DiskNumber, NodeId } from '../../../../model/ids.ts'
import type { Topology } from '../../nodes/topology.ts'
import type { MemberFacts } from '../chunk-facts.ts'
import { copiesOf, crowdingOf, distinctOf, relievesMachine, stayingOf, tally } from './spread.ts'

export interface Candidate {
  readonly disk: DiskNumber
  readonly node: NodeId
  /** Lower is better. */
  readonly rank: number
}

/** A rank is the sum of what is wrong with a node. */
const hasSurplusCopy = 1
const perMemberOnMachine = 2
const inFullZone = 128
export const besideMember = 256

/** The disks in service that may take the member. `underWay`: the targets of running copies of the other members. */
export function candidatesFor(topology: Topology, facts: MemberFacts, underWay: readonly DiskNumber[]): Candidate[] {
  const rankOf = rankingFor(topology, facts, underWay)
  const taken = facts.replicas.filter(({ state }) => state !== 'corrupt' && state !== 'missing')
  const candidates: Candidate[] = []
  for (const { id: node, machine, record } of topology.nodes.values()) {
    const rank = rankOf({ node, machine, zone: record.zone })
    if (rank === undefined) continue
    for (const disk of record.disks) {
      if (topology.eligible(disk) && !taken.some((one) => one.disk === disk)) candidates.push({ disk, node, rank })
    }
  }
  return candidates
}

/** True for a member on draining nodes that has a safe place, even if that is down or full now. */
function isDrainedSafely(topology: Topology, stripe: MemberFacts['stripe'], own: StripeCopies[number]): boolean {
  if (own.length === 0 || stayingOf(topology, [own]).flat().length > 0) return false
  return topology.members.count.machine > 1 && fitsIn(topology.members.nodes, stripe)
}

/** The rank is undefined for a node that must not take the member. */
function rankingFor(
  topology: Topology,
  { stripe, moving }: MemberFacts,
  underWay: readonly DiskNumber[],
): (target: NodeLocation) => number | undefined {
  const copies = copiesOf(topology, stripe)
  const own = copies[stripe.position] ?? []
  const coming: StripeCopies = underWay.map((disk) => {
    const location = topology.locationOf(disk)
    return location === undefined ? [] : [location]
  })
  const others = stayingOf(topology, copies.toSpliced(stripe.position, 1))
  const onNode = tally([...others, ...coming], 'node')
  const onMachine = tally([...others, ...coming], 'machine')
  const inZone = tally([...others, ...coming], 'zone')
  const hasSpare = distinctOf([...copies, ...coming]) > stripe.k
  // An unsealed data member is about to have replicas beside the others anyway.
  const mayShare = own.length === 0 && (!hasSpare || (stripe.isUnsealing && !stripe.isParity))
  const crowding = own.length > 0 ? crowdingOf(topology, stripe) : undefined
  const leavesZone = crowding === 'zone'
  const keepsMachineLimit = leavesZone || isDrainedSafely(topology, stripe, own)
  const relieves = relievesMachine(stripe.m, [...stayingOf(topology, copies), ...coming], stripe.position)
  const besideNow = Math.min(...own.map(({ machine }) => onMachine.get(machine) ?? 0))
  const isBalanced = own.some(({ disk }) => disk === moving)
  const distinct = distinctOf(others)
  return (target) => {
    const { node, machine, zone } = target
    const beside = onMachine.get(machine) ?? 0
    if (crowding === 'machine' && !relieves(target)) return undefined
    if (beside > besideNow && (isBalanced || (keepsMachineLimit && beside >= stripe.m))) return undefined
    if (own.some((copy) => copy.node === node && copy.disk !== moving && !topology.isDraining(copy.disk)))
      return undefined
    const isFull = (inZone.get(zone) ?? 0) >= stripe.m
    if (isFull && (leavesZone || (isBalanced && own.every((copy) => copy.zone !== zone)))) return undefined
    const rank = (isFull ? inFullZone : 0) + beside * perMemberOnMachine
    const members = onNode.get(node) ?? 0
    if (members === 0) return rank
    if (leavesZone || isBalanced) return undefined
    // A surplus replica is trimmed only from a whole stripe, so it must not keep the stripe from becoming whole.
    if (coming.length === 0 && distinctOf([...others, [{ disk: 0, ...target }]]) > distinct)
      return rank + hasSurplusCopy
    return mayShare ? rank + besideMember * members : undefined
  }
}
