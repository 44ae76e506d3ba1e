/**
 * Decides whether the leader hands over, from one survey of the members (docs/design/failover.md).
 *
 * A successor must be free of faults that stop puts, and strictly better off than the leader. Its own recent handovers
 * hold it back, so that a fault which moves with leadership cannot cause flapping.
 */

import type { NodeId } from '../../model/ids.ts'

export const handoverCauses = {
  stalled: 'its disk or state machine did not keep up',
  space: 'its disk was almost full',
  storage: 'it was cut off from storage nodes',
  clients: 'gateways or clients could not reach it',
} as const
export type HandoverCause = keyof typeof handoverCauses

/** How long a member remembers that it handed over. */
export const handoverMemoryMs: number = 10 * 60_000
/** A member that handed over waits this long before it takes over again. Each further handover doubles the time. */
const holdMs = 4000
/** The same for a gain that puts do not depend on, and for the reports of users. */
const longHoldMs = 60_000
/** The weight of a machine, which its storage nodes share. Most small numbers divide it. */
const machineWeight = 720_720
/** Surveys in a row that must agree. Faults that stop puts need fewer. */
const surveysUrgent = 2
const surveysOther = 4

interface Fitness {
  /** Storage nodes that can call the member, and those that answer its calls. */
  readonly heard: readonly NodeId[]
  readonly reached: readonly NodeId[]
  readonly isStalled: boolean
  readonly lacksSpace: boolean
}

export interface LeaderFitness extends Fitness {
  /** Hosts whose clients it has just served. */
  readonly servedHosts: number
  /** The machine of each storage node. A node without one counts as a machine. */
  readonly machines?: ReadonlyMap<NodeId, string>
}

/** A voter with the full state. */
export interface MemberFitness extends Fitness {
  readonly id: NodeId
  readonly hasQuorum: boolean
  /** Storage nodes, and hosts of clients, that reach this member but not the leader. */
  readonly cutOff: readonly NodeId[]
  readonly trustedHosts: number
  readonly userHosts: number
  readonly handoverAgesMs: readonly number[]
}

export interface HandoverChoice {
  readonly to: NodeId
  readonly cause: HandoverCause
  /** Surveys in a row that must find a successor. */
  readonly surveys: number
}

/** In weights of machines, because the write concern counts machines. */
interface Links {
  readonly heard: number
  /** Storage nodes that are connected in both directions. */
  readonly both: number
}

function weigherOf(alive: readonly NodeId[], { machines }: LeaderFitness): (nodes: readonly NodeId[]) => number {
  const machineOf = (node: NodeId): string => machines?.get(node) ?? node
  const sizes = new Map<string, number>()
  for (const machine of alive.map(machineOf)) sizes.set(machine, (sizes.get(machine) ?? 0) + 1)
  return (nodes) => nodes.reduce((sum, node) => sum + Math.floor(machineWeight / (sizes.get(machineOf(node)) ?? 1)), 0)
}

/** Positive if `a` is better. Heartbeats rank first, because a node without them is declared down. */
function compare(a: Links, b: Links): number {
  return a.heard - b.heard || a.both - b.both
}

function isHeld({ handoverAgesMs: ages }: MemberFitness, firstHoldMs: number): boolean {
  return Math.min(...ages) < firstHoldMs * 2 ** (ages.length - 1)
}

export function chooseSuccessor(leader: LeaderFitness, members: readonly MemberFitness[]): HandoverChoice | undefined {
  // A node that calls no member is down. Any other counts for the leader, unless it reports that it is cut off.
  const alive = [...new Set([leader, ...members].flatMap(({ heard }) => heard))]
  const weigh = weigherOf(alive, leader)
  const linksOf = (heard: readonly NodeId[], reached: readonly NodeId[]): Links => ({
    heard: weigh(heard),
    both: weigh(heard.filter((node) => reached.includes(node))),
  })
  const cutOff = new Set(members.flatMap((member) => member.cutOff))
  const own = linksOf(
    alive.filter((node) => !cutOff.has(node)),
    leader.reached,
  )
  const isMajority = (weight: number): boolean => 2 * weight > weigh(alive)
  const losesMajority = (from: Links, to: Links): boolean =>
    (isMajority(from.heard) && !isMajority(to.heard)) || (isMajority(from.both) && !isMajority(to.both))

  const judge = (member: MemberFitness, links: Links): Omit<HandoverChoice, 'to'> | undefined => {
    if (leader.isStalled) return { cause: 'stalled', surveys: surveysUrgent }
    if ((member.lacksSpace && !leader.lacksSpace) || losesMajority(own, links)) return undefined
    if (losesMajority(links, own)) return { cause: 'storage', surveys: surveysUrgent }
    // Members that share a filesystem notice a shortage up to two seconds apart.
    if (leader.lacksSpace && !member.lacksSpace) return { cause: 'space', surveys: surveysOther }
    if (member.trustedHosts > leader.servedHosts) return { cause: 'clients', surveys: surveysUrgent }
    if (isHeld(member, longHoldMs)) return undefined
    const gain = compare(links, own)
    if (gain > 0) return { cause: 'storage', surveys: surveysOther }
    // Any user can claim to be cut off, so the claim counts only where a handover disturbs no other client.
    const isHarmless = leader.servedHosts === 0 && gain === 0
    return member.userHosts > 0 && isHarmless ? { cause: 'clients', surveys: surveysUrgent } : undefined
  }

  const ranked = members
    .filter((member) => !member.isStalled && member.hasQuorum && !isHeld(member, holdMs))
    .map((member) => ({ member, links: linksOf(member.heard, member.reached) }))
    .sort((a, b) => Number(a.member.lacksSpace) - Number(b.member.lacksSpace) || compare(b.links, a.links))
  for (const { member, links } of ranked) {
    const verdict = judge(member, links)
    if (verdict !== undefined) return { to: member.id, ...verdict }
  }
  return undefined
}
