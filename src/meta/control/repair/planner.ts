/**
 * Plans one copy: picks the source and target, or says why the copy cannot start or is not needed.
 *
 * Except for `beingDeleted`, a plan depends only on the chunk's disks, so it holds for the whole repair group.
 * Members of stripes have their own rules (stripes/member-planner.ts).
 */

import { hasNoRoom } from './stripes/targets.ts'
import { outageOf, outageWaitMs } from './stripes/waiting.ts'
import {
  addedOverlap,
  bestSpread,
  type DiskLocation,
  type NodeLocation,
  onNodeOf,
  overlapOf,
} from '../../../core/placement/spread.ts'
import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import { type CountedCopy, waitMs, waitsForReturn } from '../../../core/repair/class.ts'
import type { PlanAnswer, RepairItem } from '../../../core/repair/queue.ts'
import type { SlotView } from '../../../core/repair/slots.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../model/ids.ts'
import type { ParkReason, RepairClass } from '../../../model/states.ts'
import type { ChunkFacts, StripeFacts } from './chunk-facts.ts'
import type { RepairBudget } from './budget.ts'
import { awaitedNodes, lacksOnlyOtherMachine } from '../alone/repair-wait.ts'
import type { NodeView } from '../nodes/views.ts'
import { isTemporary, type Plan, type PlannerParts, replacedDisk, wouldDoubleUp } from './plan.ts'
import { takesTemporary } from './stripes/targets.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { classOf, type Redundancy, redundancyOf } from './redundancy.ts'
import { confinesToMachine, isExposed } from './spread/exposure.ts'
import type { CopyHistory, MemberPlanner } from './stripes/member-planner.ts'
import { replicasKindOf, stripeKindOf, summarize } from './stripes/summary.ts'
import { checkingOf, isAwaited } from './checking.ts'

interface Classification extends Redundancy {
  readonly need: RepairClass
  readonly class: RepairClass
  readonly readyMs: number
}

type Source = Pick<CountedCopy, 'disk' | 'healthy'>
type Target = DiskNumber | { readonly reason: ParkReason; readonly alone?: boolean }

/** Ages are rounded to this, so that chunks that lost a replica together share a repair group. */
const ageMs = 1000
/** How often a group that waits for a disk's report is looked at. */
const recheckMs = 10_000
/** After a real loss, the only valid replica waits no longer for the check of another. */
const lastValidMs = 30_000

/** A key that is equal for chunks with the same facts. */
export function kindOf({ wanted, replicas, moving = 0, stripe, keptMs }: ChunkFacts): string {
  const kind = `${keptMs === undefined ? '' : 'kept '}${wanted} ${moving}${replicasKindOf(replicas)}`
  return stripe === undefined ? kind : `${kind} ${stripeKindOf(stripe)}`
}

/** Park reasons that end soon, so a whole group can wait for what only its first member needs. */
const passing: readonly ParkReason[] = ['source-busy', 'target-busy', 'budget']

const freeSlots: SlotView = { sourceFree: () => true, targetFree: () => true, busyTargets: [] }

export class Planner {
  readonly #context: LeaderContext
  readonly #parts: PlannerParts
  readonly #budget: RepairBudget
  readonly #history: CopyHistory
  readonly #members: MemberPlanner
  readonly #hasLiveWork: () => boolean
  /** When each node went down. Converted once, because the offset between the two clocks jitters. */
  readonly #down = new Map<NodeId, { readonly wallMs: number; readonly sinceMs: number }>()
  /** Nodes with no budget left, and nodes with no free space. Cached for one round. */
  #spent: readonly NodeId[] | undefined
  #full: ReadonlySet<NodeId> | undefined
  /** Disks whose remaining space is reserved for client writes and urgent copies. */
  #kept: readonly DiskNumber[] | undefined
  #isLiveWaiting: boolean | undefined

  constructor(
    context: LeaderContext,
    parts: PlannerParts,
    budget: RepairBudget,
    history: CopyHistory,
    members: MemberPlanner,
    hasLiveWork: () => boolean,
  ) {
    this.#hasLiveWork = hasLiveWork
    this.#context = context
    this.#parts = parts
    this.#budget = budget
    this.#history = history
    this.#members = members
  }

  /** Called before a round of plans. */
  begin(): void {
    this.#full = undefined
    this.#kept = undefined
    this.#isLiveWaiting = undefined
    this.#spent = undefined
  }

  /**
   * When the awaited replicas became unavailable, or now if there are none. A permanently dead node stays listed, so if
   * more replicas are unavailable than are lacking, only the most recent ones count. A complete chunk that one failure
   * would lose counts as the oldest, which puts it first in its class.
   */
  since(facts: ChunkFacts, counted: readonly CountedCopy[]): number {
    const { wanted, replicas } = facts
    if (counted.length >= wanted && isExposed(this.#parts.topology, facts, counted)) return 0
    const nowMs = coarse(this.#context.nowMs())
    const away = this.#parts.topology.returnable(replicas)
    const went = away.map((disk) => this.#downSinceMs(disk, nowMs)).sort((a, b) => b - a)
    return went[Math.min(went.length, wanted - counted.length) - 1] ?? nowMs
  }

  #downSinceMs(disk: DiskNumber, nowMs: number): number {
    const node = this.#parts.topology.nodeOf(disk)
    if (node?.record.health !== 'down') return nowMs
    const wallMs = this.#context.startOf(node.record.sinceMs)
    let known = this.#down.get(node.id)
    if (known?.wallMs !== wallMs) {
      known = { wallMs, sinceMs: this.#context.fromWallMs(wallMs) }
      this.#down.set(node.id, known)
    }
    return Math.min(nowMs, known.sinceMs)
  }

  readyMs(need: RepairClass, facts: ChunkFacts, counted: readonly CountedCopy[], sinceMs: number): number {
    const { topology, awaitedMs } = this.#parts
    const returnable = topology.returnable(facts.replicas)
    const { repair } = this.#context.config
    const exposed = isExposed(topology, facts, counted)
    let readyMs = sinceMs + waitMs(need, facts.wanted, counted, returnable.length, repair, exposed)
    if (wouldDoubleUp(topology, need, facts, counted)) readyMs = sinceMs + outageWaitMs(this.#context)
    // Even a last replica waits while a node or the whole cluster restarts.
    for (const disk of returnable) {
      const { stoppedMs } = topology.nodeOf(disk) ?? {}
      if (stoppedMs !== undefined) readyMs = Math.max(readyMs, stoppedMs + this.#context.config.health.downMs)
      readyMs = Math.max(readyMs, awaitedMs(this.#node(disk)))
    }
    const expected = topology.expected(facts.replicas)
    // A last replica does not wait for maintenance to end, since it may be lost first. Nor does a drain, which needs
    // enough replicas without either node.
    const isDrained = counted.some((copy) => copy.leaving && copy.disk !== facts.moving)
    // The stripe of a missing member that is not `last-copy` has a spare one.
    const isCovered = facts.stripe !== undefined && counted.length === 0 && expected.copies > 0
    if (need !== 'last-copy' && !isDrained && (isCovered || waitsForReturn(facts.wanted, counted, expected.copies))) {
      // Rounded, so that clock jitter does not split up the chunks that wait for the same node.
      readyMs = Math.max(readyMs, coarse(this.#context.fromWallMs(expected.untilMs)) + ageMs)
    }
    if (facts.stripe !== undefined && counted.length === 0) readyMs = Math.max(readyMs, this.#outageEndMs(facts.stripe))
    if (lacksOnlyOtherMachine(topology, facts, counted))
      for (const node of awaitedNodes(topology))
        readyMs = Math.max(readyMs, this.#returnDueMs(node, outageWaitMs(this.#context)))
    if (classOf(need, facts, counted) === 'kept') readyMs = Math.max(readyMs, this.#keptReadyMs(sinceMs))
    return need === 'last-copy' ? readyMs : this.#duringChecks(facts, counted, readyMs)
  }

  /** A kept chunk waits while live ones do, also for those that a scan has yet to find. */
  #keptReadyMs(sinceMs: number): number {
    this.#isLiveWaiting ??= this.#hasLiveWork()
    return this.#isLiveWaiting ? (Math.floor(this.#context.nowMs() / recheckMs) + 1) * recheckMs : sinceMs + ageMs
  }

  #outageEndMs(stripe: StripeFacts): number {
    const outage = outageOf(this.#context, this.#parts.topology, stripe)
    if (outage === undefined) return Number.NEGATIVE_INFINITY
    const nowMs = coarse(this.#context.nowMs())
    if (outage.node === undefined) return (Math.floor(nowMs / recheckMs) + 1) * recheckMs
    return this.#returnDueMs(outage.node, outage.waitMs)
  }

  /** Until when repair waits for a node that is away: for `forMs`, and to the end of its maintenance. */
  #returnDueMs({ record: { disks, mode, maintenanceUntilMs } }: NodeView, forMs: number): number {
    const readyMs = this.#downSinceMs(disks[0] ?? 0, coarse(this.#context.nowMs())) + forMs
    return mode === 'maintenance'
      ? Math.max(readyMs, coarse(this.#context.fromWallMs(maintenanceUntilMs)) + ageMs)
      : readyMs
  }

  /** Adjusts the start for a chunk that lacks a replica besides those that are being checked. */
  #duringChecks({ wanted, replicas }: ChunkFacts, counted: readonly CountedCopy[], readyMs: number): number {
    const { topology } = this.#parts
    const checking = checkingOf(topology, replicas)
    if (checking.length === 0) return readyMs
    const awaited = replicas.filter((replica) => isAwaited(topology, [replica]))
    if (counted.length === 1 && 1 + awaited.length < wanted) {
      const sinceMs = Math.min(...checking.map(({ disk }) => topology.disks.get(disk)?.check?.sinceMs ?? 0))
      return Math.min(readyMs, sinceMs + lastValidMs)
    }
    // Placement sees only valid replicas, so a copy made now might have to move again.
    return Math.max(readyMs, (Math.floor(this.#context.nowMs() / recheckMs) + 1) * recheckMs)
  }

  /** The group's current class and start time. Undefined if no copy is needed. */
  classify({ facts, sinceMs }: Pick<RepairItem<ChunkFacts>, 'facts' | 'sinceMs'>): Classification | undefined {
    const { need, counted, spared } = redundancyOf(this.#parts.topology, facts)
    if (need === 'none' || need === 'lost' || need === 'checking' || need === 'surplus') return undefined
    const readyMs = this.readyMs(need, facts, counted, sinceMs)
    return { need, counted, spared, class: classOf(need, facts, counted), readyMs }
  }

  plan(item: RepairItem<ChunkFacts>, slots: SlotView): PlanAnswer<Plan> {
    const now = this.classify(item)
    if (now === undefined) return { kind: 'drop' }
    const { class: need, readyMs, counted } = now
    if (need !== item.class || readyMs > this.#context.nowMs()) return { kind: 'again', class: need, readyMs }
    if (need === 'last-copy') return this.#planCopy(item, now, slots, true)
    if (this.#budget.capped) return { kind: 'park', reason: 'budget' }
    if (need === 'kept') return this.#planKept({ ...item, class: now.need }, now, slots)
    const { topology } = this.#parts
    const replaced = wouldDoubleUp(topology, need, item.facts, counted)
      ? undefined
      : replacedDisk(topology, item.facts, counted)
    if (replaced === undefined || !this.#budget.isBelowFloor(replaced.disk, replaced.capacityBytes))
      return this.#planCopy(item, now, slots, false)
    const answer = this.#planCopy(item, now, slots, true)
    return answer.kind === 'start' ? { kind: 'start', plan: { floorOf: replaced.disk, ...answer.plan } } : answer
  }

  /** Like a move, the copy leaves room for puts, which would otherwise take that room from other kept data. */
  #planKept(item: RepairItem<ChunkFacts>, now: Redundancy, slots: SlotView): PlanAnswer<Plan> {
    const answer = this.#planCopy(item, now, slots, false)
    const isFull = answer.kind === 'start' && this.#keptForPuts().includes(answer.plan.targetDisk)
    return isFull ? { kind: 'park', reason: 'no-space' } : answer
  }

  #planCopy(
    item: RepairItem<ChunkFacts>,
    { counted, spared }: Redundancy,
    slots: SlotView,
    urgent: boolean,
  ): PlanAnswer<Plan> {
    const ofMember = item.facts.stripe === undefined ? undefined : this.#planMember(item, counted, slots, urgent)
    if (ofMember !== undefined) return ofMember
    const copies = counted.length > 0 ? counted : salvageSources(spared, item.facts.replicas)
    const sources = this.#sources(item.chunk, copies, slots, urgent)
    if (typeof sources === 'string') return { kind: 'park', reason: sources }
    const target = this.#targetFor(item, counted, slots, urgent)
    if (typeof target !== 'number') return { kind: 'park', ...target }
    const source = this.#node(sources[0])
    this.#spent = undefined
    return {
      kind: 'start',
      plan: { source, target: this.#node(target), targetDisk: target, sourceDisks: sources, urgent },
    }
  }

  /** Why no copy of such a replicated chunk could start even with free slots and budget, if there is a reason. */
  obstacle(item: RepairItem<ChunkFacts>, counted: readonly CountedCopy[]): ParkReason | undefined {
    if (counted.every(({ disk }) => this.#parts.sessions.ofDisk(disk) === undefined)) return 'source-away'
    const target = this.#target(item, counted, freeSlots, true, [])
    return typeof target === 'number' || target.alone === true || passing.includes(target.reason)
      ? undefined
      : target.reason
  }

  /** Undefined for an unsealed data member that has a replica, which is copied like any chunk. */
  #planMember(
    item: RepairItem<ChunkFacts>,
    counted: readonly CountedCopy[],
    slots: SlotView,
    urgent: boolean,
  ): PlanAnswer<Plan> | undefined {
    const { topology } = this.#parts
    const member = this.#members.read(item.chunk)
    if (member === undefined || kindOf(summarize(topology, member.facts)) !== item.kind) return { kind: 'stale' }
    if (counted.length > 0 && item.facts.wanted > 1) return undefined
    const answer = this.#members.plan(member, { slots, urgent, attempts: item.attempts })
    if (answer.kind === 'start') this.#spent = undefined
    if (answer.kind === 'start' || passing.includes(answer.reason)) return answer
    const hasSameNodes = item.facts.stripe?.summary?.places !== undefined || hasNoRoom(topology, member.stripe)
    // A running copy of another member may have taken the last free node. Its end has this member checked again.
    const isInTheWay = member.stripe.members.some(({ id }) => this.#history.targetOf(id) !== undefined)
    return { ...answer, alone: answer.reason === 'being-deleted' || isInTheWay || !hasSameNodes }
  }

  /** Source disks, healthy ones first. The chunk id spreads the load over equally good ones. */
  #sources(
    chunk: ChunkId,
    copies: readonly Source[],
    slots: SlotView,
    urgent: boolean,
  ): [DiskNumber, ...DiskNumber[]] | ParkReason {
    const reachable = copies.filter((copy) => this.#parts.sessions.ofDisk(copy.disk) !== undefined)
    if (reachable.length === 0) return 'source-away'
    const healthyFirst = reachable.sort((a, b) => Number(b.healthy) - Number(a.healthy) || a.disk - b.disk)
    const best = healthyFirst.filter((copy) => copy.healthy === healthyFirst[0]?.healthy)
    const free = best.filter((copy) => slots.sourceFree(this.#node(copy.disk)))
    const turn = urgent ? free : free.filter((copy) => this.#budget.isFree(this.#node(copy.disk)))
    const first = turn[chunk % Math.max(1, turn.length)]
    if (first === undefined) return free.length === 0 ? 'source-busy' : 'budget'
    return [first.disk, ...healthyFirst.map((copy) => copy.disk).filter((disk) => disk !== first.disk)]
  }

  /** A node that timed out for this chunk is used again only if no other node can take it, even later. */
  #targetFor(item: RepairItem<ChunkFacts>, counted: readonly CountedCopy[], slots: SlotView, urgent: boolean): Target {
    const late = this.#history.timedOutFor(item.chunk)
    const target = this.#target(item, counted, slots, urgent, late)
    if (late.length === 0 || typeof target === 'number') return target
    const isBusy = target.reason === 'target-busy' || target.reason === 'budget'
    return isBusy ? target : this.#target(item, counted, slots, urgent, [])
  }

  /** Prefers the disk of a corrupt or missing replica, and otherwise uses placement. Skips the `avoided` nodes. */
  #target(
    item: RepairItem<ChunkFacts>,
    counted: readonly CountedCopy[],
    slots: SlotView,
    urgent: boolean,
    avoided: readonly NodeId[],
  ): Target {
    const { topology, sessions, beingDeleted } = this.#parts
    const isFree = (node: NodeId): boolean => slots.targetFree(node) && (urgent || this.#budget.isFree(node))
    const staying = counted.filter((copy) => !copy.leaving)
    const { wanted, moving } = item.facts
    const perNodeMax = topology.members.perNodeMax(wanted)
    // The nodes that can take no further replica.
    const nodes = new Set(counted.flatMap((copy) => (onNodeOf(counted, copy) < perNodeMax ? [] : [copy.node])))
    const isMove = item.class === 'misplaced' || counted.length >= wanted
    const exclude = this.#disksOf(avoided)
    if (moving !== undefined)
      exclude.push(...[...topology.disks.keys()].filter((disk) => !this.#parts.takesMoved(disk)))
    if (classOf(item.class, item.facts, counted) === 'kept') exclude.push(...this.#keptForPuts())
    if (isMove) exclude.push(...this.#keptForPuts(), ...this.#confining(counted, staying, wanted))
    if (isTemporary(topology, item.class, item.facts, counted))
      exclude.push(...[...topology.disks.keys()].filter((disk) => !takesTemporary(topology, disk)))
    let deleting = false
    let returns = false
    for (const { disk, state } of item.facts.replicas) {
      const bad = state === 'corrupt' || state === 'missing'
      const isOpen = topology.eligible(disk) && !nodes.has(this.#node(disk)) && !avoided.includes(this.#node(disk))
      const again = !isMove && bad && isOpen
      returns ||= again
      if (again && isFree(this.#node(disk)) && sessions.ofDisk(disk) !== undefined) {
        if (!beingDeleted(disk, item.chunk)) return disk
        deleting = true
        exclude.push(disk)
      } else if (!bad) exclude.push(disk)
    }
    // The replica list is full. A replica on another disk could not be recorded, and would be copied endlessly.
    if (!topology.hasRoom(item.facts.replicas)) {
      if (deleting) return { reason: 'being-deleted', alone: true }
      return { reason: !returns ? 'list-full' : slots.busyTargets.length > 0 ? 'target-busy' : 'budget' }
    }
    this.#spent ??= this.#budget.spent
    const busy = [...slots.busyTargets, ...(urgent ? [] : this.#spent)]
    // Retry a few times: the chosen disk may be detached, or may still be deleting the chunk.
    const without = [...exclude, ...this.#disksOf(busy)]
    for (let tries = 0; tries < 3; tries++) {
      const target = this.#choose(staying, wanted, without)
      if (target === undefined) break
      const { disk } = target
      if (moving !== undefined && isMove && isBetter(counted, [...staying, target], wanted))
        return { reason: 'no-better-zone' }
      const goes = beingDeleted(disk, item.chunk)
      if (sessions.ofDisk(disk) !== undefined && !goes) {
        // A poorly placed replica would have to move again, so wait for a better target, unless it is the last.
        if (item.class !== 'last-copy' && busy.length > 0 && this.#isBetterBusy(staying, wanted, target, exclude)) {
          return { reason: slots.busyTargets.length > 0 ? 'target-busy' : 'budget' }
        }
        return disk
      }
      deleting ||= goes
      without.push(disk)
    }
    if (deleting) return { reason: 'being-deleted', alone: true }
    if (busy.length > 0 && this.#choose(staying, wanted, exclude) !== undefined) {
      return { reason: slots.busyTargets.length > 0 ? 'target-busy' : 'budget' }
    }
    if (staying.length >= wanted) {
      const alone = this.#hasSpare(item.facts, counted, staying)
      if (alone || item.class === 'misplaced') return { reason: 'no-better-zone', alone }
    }
    // A node with a replica pending deletion cannot take a new one either.
    for (const { disk, state } of item.facts.replicas) if (state === 'deleting') nodes.add(this.#node(disk))
    return { reason: this.#isFullBeside(nodes) ? 'no-space' : 'no-target' }
  }

  /**
   * True when one replica can be trimmed although the rest are still misplaced. Only a drain, never the balancer, may
   * worsen the spread that way, and it first waits for any suspected node that could take the replica.
   */
  #hasSpare({ wanted, moving }: ChunkFacts, counted: readonly CountedCopy[], staying: readonly CountedCopy[]): boolean {
    if (counted.length <= wanted) return false
    if (!isBetter(counted, staying, wanted)) return true
    const { topology } = this.#parts
    return (
      moving === undefined &&
      !topology.suspectedWithRoom().some((disk) => isBetter([...staying, disk], staying, wanted))
    )
  }

  /** True when a busy node would spread the replicas better than `target`. */
  #isBetterBusy(
    staying: readonly CountedCopy[],
    wanted: number,
    target: NodeLocation,
    exclude: readonly DiskNumber[],
  ): boolean {
    const other = addedOverlap(staying, target) === 0 ? undefined : this.#choose(staying, wanted, exclude)
    return other !== undefined && isBetter([...staying, other], [...staying, target], wanted)
  }

  /** Picks a disk for one more replica. If none is missing, only a disk that is better than one of `staying`. */
  #choose(staying: readonly CountedCopy[], wanted: number, exclude: readonly DiskNumber[]): DiskLocation | undefined {
    const { topology } = this.#parts
    const beside = (others: readonly CountedCopy[]): DiskLocation[] =>
      topology.placement
        .choose({ copies: 1, exclude, have: others.map(({ disk }) => disk), wanted }, () =>
          this.#context.env.entropy.unit(),
        )
        .flatMap((disk) => topology.locationOf(disk) ?? [])
    if (staying.length < wanted) return beside(staying)[0]
    const kept = bestSpread(staying, wanted)
    const rests = kept.map((_, i) => kept.toSpliced(i, 1)).sort((a, b) => overlapOf(a) - overlapOf(b))
    for (const rest of rests) {
      const found = beside(rest).find((target) => isBetter([...rest, target], kept, wanted))
      if (found !== undefined) return found
    }
    return undefined
  }

  /** The disks on which a drain's last copy would leave the chunk on one machine. The drain waits for another. */
  #confining(counted: readonly CountedCopy[], staying: readonly CountedCopy[], wanted: number): DiskNumber[] {
    const { topology } = this.#parts
    if (staying.length !== wanted - 1 || !confinesToMachine(topology, counted, staying)) return []
    return [...topology.disks.values()].flatMap(({ number, machine }) =>
      machine === staying[0]?.machine ? number : [],
    )
  }

  #keptForPuts(): readonly DiskNumber[] {
    const { disks } = this.#parts.topology
    this.#kept ??= [...disks.values()].flatMap((disk) => (disk.weight > 0 && !disk.takesMoves ? [disk.number] : []))
    return this.#kept
  }

  /** True when a node without a replica is ruled out only by lack of space. */
  #isFullBeside(holders: ReadonlySet<NodeId>): boolean {
    const { topology } = this.#parts
    this.#full ??= new Set(
      [...topology.disks.values()]
        .filter(({ record, takesMoves }) => !takesMoves && record.live && record.state === 'ok')
        .map(({ record }) => record.node)
        .filter((id) => {
          const node = topology.nodes.get(id)
          return node?.health === 'up' && node.record.mode === 'active'
        }),
    )
    const among = [...holders].filter((node) => this.#full?.has(node) === true).length
    return this.#full.size > among
  }

  #disksOf(nodes: readonly NodeId[]): DiskNumber[] {
    return nodes.flatMap((node) => this.#parts.topology.nodes.get(node)?.record.disks ?? [])
  }

  #node(disk: DiskNumber): NodeId {
    return this.#parts.topology.nodeOf(disk)?.id ?? ''
  }
}

/** Sources of last resort. Replicas pending deletion are usually intact; corrupt ones allow block salvage. */
function salvageSources(spared: readonly DiskNumber[], replicas: readonly ReplicaRecord[]): Source[] {
  const bad = replicas.filter(({ state }) => state === 'corrupt')
  return [...spared.map((disk) => ({ disk, healthy: true })), ...bad.map(({ disk }) => ({ disk, healthy: false }))]
}

/** Compares two placements as they will be once their surplus replicas are trimmed. */
function isBetter(one: readonly NodeLocation[], other: readonly NodeLocation[], wanted: number): boolean {
  return overlapOf(bestSpread(one, wanted)) < overlapOf(bestSpread(other, wanted))
}

export function coarse(timeMs: number): number {
  return Math.floor(timeMs / ageMs) * ageMs
}
