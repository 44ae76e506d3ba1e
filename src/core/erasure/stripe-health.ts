/** How many failures a stripe tolerates, given where its members are. Apply and the controllers both judge by this. */

import type { MemberUnit, PlacedScheme } from '../../model/erasure/scheme.ts'
import type { DiskNumber, NodeId } from '../../model/ids.ts'
import { type DiskLocation, lowest, type NodeLocation } from '../placement/spread.ts'
import { failuresSurvived } from './layout.ts'

/** A valid replica of a member. */
export type MemberCopy = DiskLocation

/** The valid replicas of each of the k + m members, in stripe order. A missing member has none. */
export type StripeCopies = readonly (readonly MemberCopy[])[]

export interface StripeHealth {
  /** At least k members have a valid replica, so all others can be decoded. */
  readonly isDecodable: boolean
  /** Members on distinct nodes or disks, by the stripe's unit, minus k. It survives the loss of this many of those. */
  readonly spare: number
  /** Every member has a node or disk of its own. */
  readonly isWhole: boolean
  /** The members that are left after the worst loss of one zone, minus k. Below 0, that loss is fatal. */
  readonly zoneSpare: number
  /** The same for one machine. */
  readonly machineSpare: number
  /** The same for one node. */
  readonly nodeSpare: number
}

export function stripeHealth(k: number, members: StripeCopies, unit: MemberUnit): StripeHealth {
  const present = members.filter((copies) => copies.length > 0)
  const distinct = distinctOf(present, unit)
  return {
    isDecodable: present.length >= k,
    spare: distinct - k,
    isWhole: distinct === members.length,
    zoneSpare: present.length - Math.max(0, ...confinedTo(present, 'zone').values()) - k,
    machineSpare: present.length - Math.max(0, ...confinedTo(present, 'machine').values()) - k,
    nodeSpare: present.length - Math.max(0, ...confinedTo(present, 'node').values()) - k,
  }
}

/** The domain that has all replicas of a member, if one does. */
export function onlyDomainOf(copies: readonly MemberCopy[], level: keyof NodeLocation): string | undefined {
  const domain = copies[0]?.[level]
  return copies.every((copy) => copy[level] === domain) ? domain : undefined
}

/** The number of members that the failure of each domain would take. */
export function confinedTo(members: StripeCopies, level: keyof NodeLocation): Map<string, number> {
  const counts = new Map<string, number>()
  for (const copies of members) {
    const domain = onlyDomainOf(copies, level)
    if (domain !== undefined) counts.set(domain, (counts.get(domain) ?? 0) + 1)
  }
  return counts
}

/** The failures of domains that the stripe survives. A lower bound while members have several replicas. */
export function stripeSurvives(k: number, members: StripeCopies, level: keyof NodeLocation): number {
  const present = members.filter((copies) => copies.length > 0)
  const counts = confinedTo(present, level)
  for (const copies of present.filter((own) => onlyDomainOf(own, level) === undefined)) {
    const [emptiest = ''] = lowest(
      copies.map((copy) => copy[level]),
      (domain) => counts.get(domain) ?? 0,
    )
    counts.set(emptiest, (counts.get(emptiest) ?? 0) + 1)
  }
  return failuresSurvived([...counts.values()], present.length - k)
}

/** The most members that can each be given a node or disk of their own: a maximum bipartite matching. */
export function distinctOf(members: StripeCopies, unit: MemberUnit): number {
  const holder = new Map<NodeId | DiskNumber, readonly MemberCopy[]>()
  const assign = (copies: readonly MemberCopy[], tried: Set<NodeId | DiskNumber>): boolean =>
    copies.some(({ [unit]: place }) => {
      if (tried.has(place)) return false
      tried.add(place)
      const other = holder.get(place)
      if (other !== undefined && !assign(other, tried)) return false
      holder.set(place, copies)
      return true
    })
  return members.filter((copies) => assign(copies, new Set())).length
}

/**
 * True if a member's replica on `disk` may be deleted: the stripe is whole without it, and spread over zones, machines
 * and nodes as well as with it. `mayLoseZone` waives the second condition, for a drain that has no better target.
 */
export function canDropCopy(
  { k, unit }: Pick<PlacedScheme, 'k' | 'unit'>,
  members: StripeCopies,
  dropped: { readonly position: number; readonly disk: DiskNumber; readonly mayLoseZone?: boolean },
): boolean {
  const rest = members.map((copies, i) =>
    i === dropped.position ? copies.filter(({ disk }) => disk !== dropped.disk) : copies,
  )
  const after = stripeHealth(k, rest, unit)
  if (!after.isWhole) return false
  if (dropped.mayLoseZone === true) return true
  const before = stripeHealth(k, members, unit)
  return (['zoneSpare', 'machineSpare', 'nodeSpare'] as const).every((name) => after[name] >= Math.min(0, before[name]))
}
