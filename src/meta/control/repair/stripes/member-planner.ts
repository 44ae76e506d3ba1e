/**
 * Plans the rebuild or the move of a member. The queue keeps only a summary of a stripe, so each plan reads the stripe.
 *
 * A missing member is decoded from k others. One that has a replica, even one pending deletion, is copied.
 */

import { readStripe, type Stripe } from '../../../../core/meta/stripes/read.ts'
import type { PlanAnswer } from '../../../../core/repair/queue.ts'
import type { SlotView } from '../../../../core/repair/slots.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../../model/ids.ts'
import type { ParkReason } from '../../../../model/states.ts'
import type { LeaderContext } from '../../runtime/leader-context.ts'
import type { RepairBudget } from '../budget.ts'
import { type MemberFacts, memberFactsOf } from '../chunk-facts.ts'
import type { Plan, PlannerParts } from '../plan.ts'
import { healthOf, redundancyOf } from '../redundancy.ts'
import { sourcesOf } from './rebuild.ts'
import { copiesOf, crowdingOf, dependsOnMachine } from './spread.ts'
import { besideMember, type Candidate, candidatesFor, takesTemporary } from './targets.ts'

export interface Member {
  readonly chunk: ChunkId
  readonly stripe: Stripe
  readonly facts: MemberFacts
}

/** What is known about the copies of other chunks. */
export interface CopyHistory {
  /** The target of the chunk's running copy. */
  targetOf(chunk: ChunkId): DiskNumber | undefined
  /** The target nodes that timed out for the chunk. */
  timedOutFor(chunk: ChunkId): readonly NodeId[]
}

export interface Attempt {
  readonly slots: Pick<SlotView, 'sourceFree' | 'targetFree'>
  readonly urgent: boolean
  /** Failed attempts. */
  readonly attempts: number
}

type Sources = Pick<Plan, 'source' | 'sourceDisks' | 'rebuild'>

export class MemberPlanner {
  readonly #context: Pick<LeaderContext, 'points' | 'env'>
  readonly #parts: PlannerParts
  readonly #budget: Pick<RepairBudget, 'isFree'>
  readonly #history: CopyHistory
  /** The number of the latest planned read from each disk. */
  readonly #lastRead = new Map<DiskNumber, number>()
  #reads = 0

  constructor(
    context: Pick<LeaderContext, 'points' | 'env'>,
    parts: PlannerParts,
    budget: Pick<RepairBudget, 'isFree'>,
    history: CopyHistory,
  ) {
    this.#context = context
    this.#parts = parts
    this.#budget = budget
    this.#history = history
  }

  /** Undefined unless the chunk is a member. */
  read(chunk: ChunkId): Member | undefined {
    const { points } = this.#context
    const stripe = readStripe(points.records, points.chunk(chunk)?.stripe)
    const position = stripe?.members.findIndex(({ id }) => id === chunk) ?? -1
    if (stripe === undefined || position < 0) return undefined
    return { chunk, stripe, facts: memberFactsOf(stripe, position, this.#parts.moving(chunk)) }
  }

  plan(member: Member, attempt: Attempt): Extract<PlanAnswer<Plan>, { kind: 'start' | 'park' }> {
    const target = this.#target(member, attempt)
    if (typeof target === 'string') return { kind: 'park', reason: target }
    const sources = this.#sources(member, attempt)
    if (typeof sources === 'string') return { kind: 'park', reason: sources }
    if (sources.rebuild !== undefined) for (const disk of sources.sourceDisks) this.#lastRead.set(disk, ++this.#reads)
    const to = { target: target.node, targetDisk: target.disk, mayFill: this.#restoresProtection(member.facts) }
    return { kind: 'start', plan: { ...sources, ...to, urgent: attempt.urgent } }
  }

  #sources(member: Member, attempt: Attempt): Sources | ParkReason {
    const { topology, sessions } = this.#parts
    const { counted, spared } = redundancyOf(topology, member.facts)
    const own = counted.length > 0 ? counted.map(({ disk }) => disk) : spared
    const sourceDisks = own.filter((disk) => sessions.ofDisk(disk) !== undefined)
    // A replica pending deletion may be gone already, so every second attempt decodes.
    const isInDoubt = attempt.attempts % 2 === 1 && healthOf(topology, member.facts.stripe).isDecodable
    if (counted.length === 0 && (sourceDisks.length === 0 || isInDoubt)) return this.#siblings(member, attempt)
    if (sourceDisks[0] === undefined) return 'source-away'
    const source = this.#node(sourceDisks[0])
    if (!attempt.slots.sourceFree(source)) return 'source-busy'
    return attempt.urgent || this.#budget.isFree(source) ? { source, sourceDisks } : 'budget'
  }

  /** The k members to decode from: healthy ones with budget first, and among equals those that were read least recently. */
  #siblings({ chunk, stripe, facts }: Member, { slots, urgent }: Attempt): Sources | ParkReason {
    const readable = stripe.members.flatMap(({ id, chunk: record }) => {
      const { disks, isValid, isHealthy } = sourcesOf(this.#parts, record?.replicas ?? [])
      if (disks[0] === undefined) return []
      const node = this.#node(disks[0])
      const isOpen = urgent || this.#budget.isFree(node)
      const rank = 4 * Number(!isValid) + 2 * Number(!isHealthy) + Number(!isOpen)
      return [{ id, disk: disks[0], node, isOpen, rank, lastRead: this.#lastRead.get(disks[0]) ?? 0 }]
    })
    // A lost member's own quarantined replicas may have every block between them.
    const isSalvaged =
      readable.some(({ id }) => id === chunk) && redundancyOf(this.#parts.topology, facts).need === 'lost'
    if (!isSalvaged && readable.filter(({ id }) => id !== chunk).length < stripe.k) return 'source-away'
    const chosen = readable.sort((a, b) => a.rank - b.rank || a.lastRead - b.lastRead).slice(0, stripe.k)
    if (!chosen.every(({ isOpen }) => isOpen)) return 'budget'
    // A rebuild takes one source slot. The slots of its targets limit the load on the other sources.
    const source = chosen.find(({ node }) => slots.sourceFree(node))?.node
    if (source === undefined) return 'source-busy'
    const rebuild = { members: chosen.map(({ id }) => id), nodes: chosen.map(({ node }) => node) }
    return { source, sourceDisks: chosen.map(({ disk }) => disk), rebuild }
  }

  /** Waits for a busy disk rather than take a worse one, from which the member would have to move again. */
  #target(member: Member, { slots, urgent }: Attempt): Candidate | ParkReason {
    const { topology, sessions, beingDeleted } = this.#parts
    const { chunk, stripe, facts } = member
    const best = this.#best(member)
    if (typeof best === 'string') return best
    const clear = best.filter(({ disk }) => !beingDeleted(disk, chunk))
    if (clear.length === 0) return 'being-deleted'
    const free = clear.filter(({ disk, node }) => sessions.ofDisk(disk) !== undefined && slots.targetFree(node))
    if (free.length === 0) return 'target-busy'
    const open = free.filter(({ node }) => urgent || this.#budget.isFree(node))
    if (open[0] === undefined) return 'budget'
    const again = open.find(({ disk }) => facts.replicas.some((replica) => replica.disk === disk))
    if (again !== undefined || open.length === 1) return again ?? open[0]
    const [disks, nodes] = [new Set(open.map(({ disk }) => disk)), new Set(open.map(({ node }) => node))]
    const exclude = [...topology.disks.keys()].filter((disk) => !disks.has(disk))
    const have = stripe.members
      .flatMap(({ id, chunk: record }) => (id === chunk ? [] : topology.counted(record?.replicas ?? [])))
      .map(({ disk }) => disk)
      .filter((disk) => !nodes.has(this.#node(disk)))
    const [chosen] = topology.placement.choose({ copies: 1, exclude, have, wanted: 1 }, () =>
      this.#context.env.entropy.unit(),
    )
    return open.find(({ disk }) => disk === chosen) ?? open[0]
  }

  /** The best disks for the member, busy or not. */
  #best({ chunk, stripe, facts }: Member): Candidate[] | ParkReason {
    const { topology, takesMoved } = this.#parts
    const underWay = stripe.members.flatMap(({ id }) => (id === chunk ? [] : (this.#history.targetOf(id) ?? [])))
    const isMove = topology.counted(facts.replicas).length > 0
    const crowding = crowdingOf(topology, facts.stripe)
    const isOptional = isMove && (facts.moving !== undefined || crowding === 'zone' || crowding === 'machine')
    let all = candidatesFor(topology, facts, underWay)
    if (isMove && facts.moving !== undefined) all = all.filter(({ disk }) => takesMoved(disk))
    if (all.length === 0) return isOptional ? 'no-better-zone' : this.#lack(stripe)
    if (!isMove) all = all.filter(({ disk, isTemporary }) => !isTemporary || takesTemporary(topology, disk))
    else if (!this.#restoresProtection(facts))
      all = all.filter(({ disk }) => topology.disks.get(disk)?.takesMoves === true)
    // `no-space` makes backups yield, and they never yield the room that an optional move needs.
    if (all.length === 0) return isOptional ? 'no-better-zone' : 'no-space'
    if (!topology.hasRoom(facts.replicas))
      all = all.filter(({ disk }) => facts.replicas.some((one) => one.disk === disk))
    if (all.length === 0) return 'list-full'
    const late = this.#history.timedOutFor(chunk)
    const prompt = all.filter(({ node, rank }) => rank < besideMember && !late.includes(node))
    if (prompt.length > 0) all = prompt
    const least = all.reduce((rank, one) => Math.min(rank, one.rank), Number.POSITIVE_INFINITY)
    return all.filter(({ rank }) => rank === least)
  }

  /** True if the member moves because its stripe survives too few failures. That needs room as much as a rebuild does. */
  #restoresProtection({ stripe, moving }: MemberFacts): boolean {
    const { topology } = this.#parts
    const crowding = crowdingOf(topology, stripe)
    if (crowding === undefined || moving !== undefined) return false
    return crowding !== 'machine' || dependsOnMachine(topology, stripe.m, copiesOf(topology, stripe))
  }

  /** Tells full disks from too few nodes or disks. */
  #lack({ members, unit }: Stripe): ParkReason {
    const { topology } = this.#parts
    const copies = members.flatMap(({ chunk }) => topology.counted(chunk?.replicas ?? []))
    const holders = new Set(copies.map((copy) => copy[unit]))
    for (const { number, record, takesMoves } of topology.disks.values()) {
      const node = topology.nodes.get(record.node)
      const isInService = record.live && record.state === 'ok' && node?.health === 'up' && node.record.mode === 'active'
      if (isInService && !takesMoves && !holders.has(unit === 'node' ? record.node : number)) return 'no-space'
    }
    return 'no-target'
  }

  #node(disk: DiskNumber): NodeId {
    return this.#parts.topology.nodeOf(disk)?.id ?? ''
  }
}
