/** How many failures a stripe tolerates, given where its members are. Apply and the controllers both judge by this. */

import type { DiskNumber, NodeId, ZoneId } from '../../model/ids.ts'

/** A valid replica of a member. */
export interface MemberCopy {
  readonly disk: DiskNumber
  readonly node: NodeId
  readonly zone: ZoneId
}

/** The valid replicas of each of the k + m members, in stripe order. A missing member has none. */
export type StripeCopies = readonly (readonly MemberCopy[])[]

export interface StripeHealth {
  /** At least k members have a valid replica, so all others can be decoded. */
  readonly isDecodable: boolean
  /** Members on distinct nodes, minus k. The stripe survives the loss of this many nodes. */
  readonly spare: number
  /** Every member has a node of its own. */
  readonly isWhole: boolean
  /** The members that are left after the worst loss of one zone, minus k. Below 0, that loss is fatal. */
  readonly zoneSpare: number
}

export function stripeHealth(k: number, members: StripeCopies): StripeHealth {
  const present = members.filter((copies) => copies.length > 0)
  const distinct = onDistinctNodes(present)
  const onlyIn = new Map<ZoneId, number>()
  for (const copies of present) {
    const { zone } = copies[0] as MemberCopy
    if (copies.every((copy) => copy.zone === zone)) onlyIn.set(zone, (onlyIn.get(zone) ?? 0) + 1)
  }
  return {
    isDecodable: present.length >= k,
    spare: distinct - k,
    isWhole: distinct === members.length,
    zoneSpare: present.length - Math.max(0, ...onlyIn.values()) - k,
  }
}

/** The most members that can each be given a node of their own: a maximum bipartite matching. */
function onDistinctNodes(members: StripeCopies): number {
  const holder = new Map<NodeId, readonly MemberCopy[]>()
  const assign = (copies: readonly MemberCopy[], tried: Set<NodeId>): boolean =>
    copies.some(({ node }) => {
      if (tried.has(node)) return false
      tried.add(node)
      const other = holder.get(node)
      if (other !== undefined && !assign(other, tried)) return false
      holder.set(node, copies)
      return true
    })
  return members.filter((copies) => assign(copies, new Set())).length
}

/**
 * True if a member's replica on `disk` may be deleted: the stripe is whole without it, and spread over the zones as
 * well as with it. `mayLoseZone` waives the second condition, for a drain that has no better target.
 */
export function canDropCopy(
  k: number,
  members: StripeCopies,
  dropped: { readonly position: number; readonly disk: DiskNumber; readonly mayLoseZone?: boolean },
): boolean {
  const rest = members.map((copies, i) =>
    i === dropped.position ? copies.filter(({ disk }) => disk !== dropped.disk) : copies,
  )
  const after = stripeHealth(k, rest)
  if (!after.isWhole) return false
  return dropped.mayLoseZone === true || after.zoneSpare >= Math.min(0, stripeHealth(k, members).zoneSpare)
}
