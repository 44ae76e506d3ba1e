/**
 * Ranks the disks that could take a member of a stripe.
 *
 * Invariants: a member goes beside another only if it is missing, and either the stripe has no spare or that lets it
 * survive the loss of a machine again. A zone gets more than m members only if no other can take one. After that, the
 * machine with the fewest members is best. A copy that is under way or being checked counts as made.
 */

import type { PlacedScheme } from '../../../../model/erasure/scheme.ts'
import { checkingOf } from '../checking.ts'
import { hasHeadroom } from '../../nodes/views.ts'
import { fitsIn, hostLevelOf } from '../../../../core/erasure/layout.ts'
import type { DiskLocation } from '../../../../core/placement/spread.ts'
import { distinctOf, type StripeCopies, stripeHealth } from '../../../../core/erasure/stripe-health.ts'
import type { DiskNumber, NodeId } from '../../../../model/ids.ts'
import type { Topology } from '../../nodes/topology.ts'
import type { MemberFacts } from '../chunk-facts.ts'
import { copiesOf, crowdingOf, crowdsHost, relievesHost, stayingOf, tally } from './spread.ts'

export interface Candidate {
  readonly disk: DiskNumber
  readonly node: NodeId
  /** Lower is better. */
  readonly rank: number
  /** The member would have to move again, because it shares the disk or crowds the machine. */
  readonly isTemporary: boolean
}

/** A rank is the sum of what is wrong with a disk. */
const hasSurplusCopy = 1
const perMemberOnMachine = 2
const inFullZone = 128
export const besideMember = 256
/** Only where members share nodes. There a machine that restarts is more likely than two more failed disks. */
const onFullMachine = 1024

/** True if the disk has room for members that will move again. They must not stop the puts. */
export function takesTemporary({ disks }: Topology, disk: DiskNumber): boolean {
  const view = disks.get(disk)
  return view?.takesMoves === true && hasHeadroom(view)
}

/** True if the cluster is too full for the stripes of a scheme, whichever disks they are on. */
export function hasNoRoom(topology: Topology, scheme: PlacedScheme): boolean {
  if (topology.placement.openZones === 0) return true
  return (
    ![...topology.disks.keys()].some((disk) => takesTemporary(topology, disk)) && !fitsIn(topology.live.nodes, scheme)
  )
}

/** The disks in service that may take the member. `underWay`: the targets of running copies of the other members. */
export function candidatesFor(topology: Topology, facts: MemberFacts, underWay: readonly DiskNumber[]): Candidate[] {
  const rankOf = rankingFor(topology, facts, underWay)
  const taken = facts.replicas.filter(({ state }) => state !== 'corrupt' && state !== 'missing')
  const candidates: Candidate[] = []
  for (const { id: node, machine, record } of topology.nodes.values()) {
    for (const disk of record.disks) {
      if (!topology.eligible(disk) || taken.some((one) => one.disk === disk)) continue
      const ranked = rankOf({ disk, node, machine, zone: record.zone })
      if (ranked !== undefined) candidates.push({ disk, node, ...ranked })
    }
  }
  return candidates
}

/** True for a member on draining nodes that has a safe place, even if that is down or full now. */
function isDrainedSafely(topology: Topology, stripe: MemberFacts['stripe'], own: StripeCopies[number]): boolean {
  if (own.length === 0 || stayingOf(topology, [own]).flat().length > 0) return false
  // The drain of a disk that is being replaced begins before the new one is there.
  if (stripe.unit === 'disk' && own.every(({ disk }) => topology.disks.get(disk)?.record.drain === 'full')) return true
  return fitsIn(topology.members.nodes, stripe)
}

/** The result is undefined for a disk that must not take the member. */
function rankingFor(
  topology: Topology,
  { stripe, moving }: MemberFacts,
  underWay: readonly DiskNumber[],
): (target: DiskLocation) => Pick<Candidate, 'rank' | 'isTemporary'> | undefined {
  const { k, m, unit, position } = stripe
  const { count, nodes } = topology.members
  const level = hostLevelOf(nodes, unit)
  const copies = copiesOf(topology, stripe).map((valid, i) =>
    i === position ? valid : [...valid, ...checkingOf(topology, stripe.members[i] ?? [])],
  )
  const own = copies[position] ?? []
  const coming: StripeCopies = underWay.map((disk) => {
    const location = topology.locationOf(disk)
    return location === undefined ? [] : [location]
  })
  const others = stayingOf(topology, copies.toSpliced(position, 1))
  const placed = [...others, ...coming]
  const [inPlace, onHost, inZone] = [tally(placed, unit), tally(placed, level), tally(placed, 'zone')]
  const isCrowded = crowdsHost(topology, stripe, placed)
  const { spare, machineSpare } = stripeHealth(k, [...copies, ...coming], unit)
  const hasSpare = spare > 0
  // An unsealed data member is about to have replicas beside the others anyway.
  const mayShare = own.length === 0 && (!hasSpare || (stripe.isUnsealing && !stripe.isParity))
  const needsMachine = own.length === 0 && count.machine > 1 && machineSpare < 0
  const crowding = own.length > 0 ? crowdingOf(topology, stripe) : undefined
  const leavesZone = crowding === 'zone'
  const keepsHostLimit = leavesZone || crowding === 'disk' || isDrainedSafely(topology, stripe, own)
  const relieves = relievesHost(m, [...stayingOf(topology, copies), ...coming], position, level)
  const besideNow = Math.min(...own.map((copy) => onHost.get(copy[level]) ?? 0))
  const isBalanced = own.some(({ disk }) => disk === moving)
  const distinct = distinctOf(others, unit)
  return (target) => {
    const beside = onHost.get(target[level]) ?? 0
    const members = inPlace.get(target[unit]) ?? 0
    const crowds = isCrowded(target)
    if (crowding === 'machine' && (members > 0 || !relieves(target))) return undefined
    if (beside > besideNow && (isBalanced || (keepsHostLimit && crowds))) return undefined
    if (own.some((copy) => copy[unit] === target[unit] && copy.disk !== moving && !topology.isDraining(copy.disk)))
      return undefined
    const isFull = (inZone.get(target.zone) ?? 0) >= m
    if (isFull && (leavesZone || (isBalanced && own.every(({ zone }) => zone !== target.zone)))) return undefined
    const rank =
      (isFull ? inFullZone : 0) + beside * perMemberOnMachine + (crowds && unit === 'disk' ? onFullMachine : 0)
    const isTemporary = own.length === 0 && crowds
    if (members === 0) return { rank, isTemporary }
    if (leavesZone || isBalanced) return undefined
    // A surplus replica is trimmed only from a whole stripe, so it must not keep the stripe from becoming whole.
    if (coming.length === 0 && distinctOf([...others, [target]], unit) > distinct)
      return { rank: rank + hasSurplusCopy, isTemporary }
    if (!mayShare && (!needsMachine || crowds)) return undefined
    return { rank: rank + besideMember * members, isTemporary: isTemporary || unit === 'disk' || !mayShare }
  }
}
