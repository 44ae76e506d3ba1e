/**
 * Chooses a disk for each member of a new stripe: on distinct nodes or disks, and with a limit for each zone.
 *
 * This is a bipartite matching with zone capacities, found by augmenting paths. So it finds a placement whenever one
 * exists, and as many data members as possible keep a replica that they already have. If that loads the machines
 * unevenly, the matching is repeated on the nodes of an even layout, at the cost of more copies.
 */

import type { NodeId, ZoneId } from '../../model/ids.ts'
import { lowest, type NodeLocation, spanOf } from '../placement/spread.ts'
import { type HostLevel, sizesOf, stripeLayout } from './layout.ts'
import type { MemberCopy } from './stripe-health.ts'

/** Both lists have the preferred disks first. */
export interface MemberOptions {
  /** The replicas that could stay. Empty for a parity chunk. */
  readonly held: readonly MemberCopy[]
  /** The disks that the member could be written to. */
  readonly targets: readonly MemberCopy[]
}

/** One disk for each member, or undefined if there are too few nodes or zones. The caller checks the machines. */
export function chooseKeepers(members: readonly MemberOptions[], zoneMax: number): MemberCopy[] | undefined {
  const cheapest = match(members, zoneMax)
  if (cheapest === undefined || spanOf(cheapest, 'machine') === cheapest.length) return cheapest
  const disks = [...cheapest, ...members.flatMap(({ targets }) => targets)]
  const nodes = [...new Map(disks.map((copy) => [copy.node, copy])).values()]
  const even = stripeLayout(nodes, members.length, { zone: zoneMax, machine: members.length })
  if (unevenness(cheapest) <= unevenness(even)) return cheapest
  const isInLayout = (copy: MemberCopy): boolean => even.some(({ node }) => node === copy.node)
  const within = members.map(({ held, targets }) => ({
    held: held.filter(isInLayout),
    targets: targets.filter(isInLayout),
  }))
  return match(within, zoneMax) ?? cheapest
}

/** Like `chooseKeepers`, for members that need only a disk of their own. Each disk enters the matching as a node. */
export function chooseDiskKeepers(
  members: readonly MemberOptions[],
  zoneMax: number,
  level: HostLevel,
): MemberCopy[] | undefined {
  const disks = new Map(members.flatMap(({ held, targets }) => [...held, ...targets]).map((copy) => [copy.disk, copy]))
  const asNode = (copy: MemberCopy): MemberCopy => ({ ...copy, node: String(copy.disk), machine: copy[level] })
  const options = members.map(({ held, targets }) => ({ held: held.map(asNode), targets: targets.map(asNode) }))
  return chooseKeepers(options, zoneMax)?.flatMap(({ disk }) => disks.get(disk) ?? [])
}

function unevenness(nodes: readonly NodeLocation[]): number {
  return sizesOf(nodes, 'machine').reduce((sum, size) => sum + size * size, 0)
}

function match(members: readonly MemberOptions[], zoneMax: number): MemberCopy[] | undefined {
  const options = members.map(({ held }) => held)
  const matching = new Matching(options, zoneMax)
  const homeless = [...members.entries()].filter(([member]) => !matching.add(member))
  const widen = (member: number, { held, targets }: MemberOptions): void => {
    options[member] = [...held, ...targets]
  }
  for (const [member, one] of homeless) {
    widen(member, one)
    if (matching.add(member)) continue
    // A member that has a replica must make way, because this one cannot be written to the nodes that are left.
    for (const [other, its] of members.entries()) widen(other, its)
    if (!matching.add(member)) return undefined
  }
  return matching.result()
}

class Matching {
  readonly #options: readonly (readonly MemberCopy[])[]
  readonly #zoneMax: number
  readonly #taken = new Map<NodeId, { readonly member: number; readonly copy: MemberCopy }>()

  constructor(options: readonly (readonly MemberCopy[])[], zoneMax: number) {
    this.#options = options
    this.#zoneMax = zoneMax
  }

  /** Places the member, and moves others if necessary. Changes nothing if that fails. */
  add(member: number, tried = new Set<NodeId>()): boolean {
    const options = this.#options[member] ?? []
    const isFree = ({ node, zone }: MemberCopy): boolean =>
      !tried.has(node) && !this.#taken.has(node) && this.#nodesIn(zone).length < this.#zoneMax
    const others = [...this.#taken.values()].filter((taken) => taken.member !== member)
    const onMachine = ({ machine }: MemberCopy): number =>
      others.filter((other) => other.copy.machine === machine).length
    const copy = lowest(options.filter(isFree), onMachine)[0] ?? options.find((one) => this.#makeRoom(one, tried))
    if (copy !== undefined) this.#taken.set(copy.node, { member, copy })
    return copy !== undefined
  }

  result(): MemberCopy[] {
    return [...this.#taken.values()].sort((a, b) => a.member - b.member).map(({ copy }) => copy)
  }

  #nodesIn(zone: ZoneId): NodeId[] {
    return [...this.#taken].flatMap(([node, { copy }]) => (copy.zone === zone ? [node] : []))
  }

  /** Moves the member that has the node, or else one of those that fill its zone. */
  #makeRoom({ node, zone }: MemberCopy, tried: Set<NodeId>): boolean {
    if (this.#taken.has(node)) return this.#vacate(node, tried)
    if (tried.has(node)) return false
    tried.add(node)
    return this.#nodesIn(zone).some((other) => this.#vacate(other, tried))
  }

  #vacate(node: NodeId, tried: Set<NodeId>): boolean {
    const holder = this.#taken.get(node)
    if (holder === undefined || tried.has(node)) return false
    tried.add(node)
    return this.add(holder.member, tried) && this.#taken.delete(node)
  }
}
