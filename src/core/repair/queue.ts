/**
 * The repair queue: decides which chunk is copied next, within the slot limits of sources and targets.
 *
 * Priority is by class, then attempts, age and id (group-order.ts). Similar chunks form a repair group (group.ts) and
 * change state together, so the cost does not grow with their number. A chunk that cannot start is parked with a reason
 * and blocks nothing behind it. A full queue evicts a less urgent or parked chunk and records an overflow, which tells
 * the owner to scan again later.
 *
 * Invariants: an item starts only if no ready item before it can; no node exceeds its slots, nor the cluster
 * `copiesMax`; nothing in a held class starts; a chunk is queued at most once.
 */

import { assert } from '../../base/assert.ts'
import { PagedMap } from '../../base/paged-map.ts'
import type { ChunkId } from '../../model/ids.ts'
import {
  type ParkReason,
  parkReasons,
  type RepairClass,
  repairClasses,
  underReplicatedClasses,
} from '../../model/states.ts'
import { moreUrgent } from './class.ts'
import { RepairGroup, type GroupFacts, GroupList, type GroupState, type GroupView } from './group.ts'
import { byRank, GroupOrder } from './group-order.ts'
import { type CopyPlan, type RepairSlots, Slots, type SlotView } from './slots.ts'
import { UnlistedGroups } from './unlisted.ts'

/** Chunks with the same `kind` have equal `facts`, so `plan` is called once for all of them. */
export interface RepairItem<F> extends GroupFacts<F> {
  readonly chunk: ChunkId
  /** When the chunk became under-replicated, as far as is known. */
  readonly sinceMs: number
  /** The earliest start time. */
  readonly readyMs: number
  readonly facts: F
}

export type RepairEntry<F> = Omit<RepairItem<F>, 'chunk' | 'attempts'>

export type PlanAnswer<P extends CopyPlan> =
  | { readonly kind: 'start'; readonly plan: P }
  /** The group cannot start. `alone`: the reason applies only to this chunk. */
  | { readonly kind: 'park'; readonly reason: ParkReason; readonly alone?: boolean }
  /** The group no longer needs repair. */
  | { readonly kind: 'drop' }
  /** This chunk's facts are out of date. It leaves the queue, and the caller checks it again. */
  | { readonly kind: 'stale' }
  /** The group's class or delay changed, so it is requeued. */
  | { readonly kind: 'again'; readonly class: RepairClass; readonly readyMs: number }

export interface RunningCopy<P, F> {
  /** Its class and facts are updated while it runs. */
  readonly item: RepairItem<F>
  readonly plan: P
  readonly startedMs: number
  /** The replica is on its target and awaits its commit. It holds no slot. */
  readonly landed: boolean
}

/** The queue's mutable version of RunningCopy. */
interface Running<P, F> extends RunningCopy<P, F> {
  readonly item: { -readonly [K in keyof RepairItem<F>]: RepairItem<F>[K] }
  landed: boolean
}

export interface QueuePlace<P, F> {
  readonly item: RepairItem<F>
  readonly at: 'waiting' | 'ready' | 'running' | ParkReason
  readonly running: RunningCopy<P, F> | undefined
}

/** Groups examined per call of `start`. The rest have lower priority and wait for the next call. */
const visitsMax = 512
/** The memory cost of a group, in items. */
const groupCost = 8
/** Ids of dropped groups that are released per call of `start`. */
const forgetMax = 8192
/** Limits uncommitted copies that hold no slot, since a new leader may have to redo them. */
export const landedMax = 256

export class RepairQueue<P extends CopyPlan, F> {
  readonly unlisted = new UnlistedGroups<F>()
  readonly #slots: Slots
  readonly #capacity: number
  readonly #leftOut: (facts: F) => void
  readonly #where = new PagedMap<RepairGroup<F> | Running<P, F>>()
  /** The groups that accept more items, by kind. */
  readonly #groups = new Map<string, RepairGroup<F>[]>()
  readonly #byClass = repairClasses.map(() => new GroupList<F>())
  readonly #order = new GroupOrder<F>()
  readonly #gone: RepairGroup<F>[] = []
  readonly #counts = repairClasses.map(() => 0)
  readonly #running = new Map<ChunkId, Running<P, F>>()
  #size = 0
  #landed = 0
  /** The last `start` stopped early and left work. */
  #unfinished = false
  /** No copy of this class or a less urgent one starts. Undefined: nothing is held. */
  heldFrom: RepairClass | undefined
  #overflow: RepairClass | undefined

  /** `capacity` is in items, and each group costs eight more. `leftOut` is called for each evicted or rejected item. */
  constructor(slots: RepairSlots, capacity: number, leftOut: (facts: F) => void = () => undefined) {
    assert(capacity > 0, 'queue capacity is positive')
    this.#slots = new Slots(slots)
    this.#capacity = capacity
    this.#leftOut = leftOut
  }

  get size(): number {
    return this.#size
  }

  /** The used fraction of the capacity, from 0 to about 1. */
  get fill(): number {
    let groups = 0
    for (const { size } of this.#byClass) groups += size
    return (this.#size + groupCost * groups) / this.#capacity
  }

  /** Records that an item of this class was dropped for lack of space. */
  addOverflow(of: RepairClass): void {
    this.#overflow = moreUrgent(this.#overflow, of)
  }

  /** The most urgent class that was dropped since the last call. */
  takeOverflow(): RepairClass | undefined {
    const overflow = this.#overflow
    this.#overflow = undefined
    return overflow
  }

  /** True if an item of this class could evict another one. */
  hasLessUrgent(than: RepairClass): boolean {
    const lower = this.#byClass.slice(repairClasses.indexOf(than) + 1)
    return lower.some(({ size }) => size > 0) || this.#order.parkedOf(than) !== undefined
  }

  /** Copies that hold slots. */
  get running(): number {
    return this.#running.size - this.#landed
  }

  /** Includes landed copies. */
  runningCopies(): RunningCopy<P, F>[] {
    return [...this.#running.values()]
  }

  /** Items of a class, running and unlisted ones included. */
  count(of: RepairClass): number {
    return (this.#counts[repairClasses.indexOf(of)] ?? 0) + this.unlisted.count(of)
  }

  /** Under-replicated items, running ones included. */
  get short(): number {
    return underReplicatedClasses.reduce((sum, name) => sum + this.count(name), 0)
  }

  /** The number of parked items by reason. */
  parkedCounts(): ReadonlyMap<ParkReason, number> {
    const counts = new Map<ParkReason, number>()
    for (const { state, size } of this.groups) {
      if (isParked(state)) counts.set(state, (counts.get(state) ?? 0) + size)
    }
    return counts
  }

  /** Chunks of a class, running ones included. If the queue changes meanwhile, some may repeat or be skipped. */
  *chunksOf(of: RepairClass): Generator<ChunkId> {
    for (const { item } of this.runningCopies()) if (item.class === of) yield item.chunk
    for (const group of this.#groupsOf(of)) yield* group.chunks()
  }

  /** All repair groups, most urgent class first, and then the unlisted ones. Running copies belong to none. */
  get groups(): readonly GroupView<F>[] {
    return [...this.#allGroups(), ...this.unlisted.groups]
  }

  /** Counts the parked items that pass `test`. Visits every group. */
  countParked(test: (reason: ParkReason, like: GroupFacts<F>) => boolean): number {
    let count = 0
    for (const group of this.groups) {
      if (isParked(group.state) && test(group.state, group)) count += group.size
    }
    return count
  }

  isHeld(of: RepairClass): boolean {
    return this.heldFrom !== undefined && repairClasses.indexOf(of) >= repairClasses.indexOf(this.heldFrom)
  }

  isParked(reason: ParkReason): boolean {
    return this.#order.isParked(reason)
  }

  get(chunk: ChunkId): QueuePlace<P, F> | undefined {
    const place = this.#where.get(chunk)
    if (place === undefined) return undefined
    if (!(place instanceof RepairGroup)) return { item: place.item, at: 'running', running: place }
    return place.state === 'gone' ? undefined : { item: itemOf(place, chunk), at: place.state, running: undefined }
  }

  /** Counts the ready items ahead of this one, approximately where groups interleave. Visits every group. */
  ahead(chunk: ChunkId): number {
    const own = this.#where.get(chunk)
    if (!(own instanceof RepairGroup)) return 0
    let count = 0
    for (const group of this.#allGroups()) {
      if (group.state !== 'ready') continue
      const order = byRank(group, own)
      if (order < 0) count += group.size
      else if (order === 0) count += group.countBelow(chunk)
    }
    return count
  }

  /**
   * Adds a chunk, or updates its class and delay while keeping its age and attempts. A running copy continues in the
   * new class, and the caller rechecks the chunk when it finishes.
   */
  put(chunk: ChunkId, entry: RepairEntry<F>): void {
    const place = this.#where.get(chunk)
    if (place !== undefined && !(place instanceof RepairGroup)) {
      this.#reclass(place, entry.class)
      place.item.facts = entry.facts
      place.item.kind = entry.kind
      return
    }
    const known = place?.state === 'gone' ? undefined : place
    if (known === undefined && !this.#makeRoom(entry)) return
    const attempts = known?.attempts ?? 0
    const sinceMs = known === undefined ? entry.sinceMs : Math.min(entry.sinceMs, known.sinceMs)
    // A retry backoff survives an update, unless the class changed.
    const backoffMs = known?.class === entry.class ? known.backoffMs : 0
    const readyMs = Math.max(entry.readyMs, backoffMs)
    // No spread here: it would cost more than the rest of this method.
    const wanted = { class: entry.class, attempts, sinceMs, readyMs, backoffMs, facts: entry.facts, kind: entry.kind }
    const group = this.#groupLike(wanted)
    // A chunk that was parked alone is in a closed group, so an update moves it and retries it.
    if (known !== undefined && group === known) return
    this.#remove(chunk)
    this.#add(chunk, wanted, group)
  }

  /** Removes a chunk. A running copy continues as surplus. */
  drop(chunk: ChunkId): void {
    const place = this.#where.get(chunk)
    if (place instanceof RepairGroup) this.#remove(chunk)
    else if (place !== undefined) this.#reclass(place, 'surplus')
  }

  /** Retries the items parked for this reason, in priority order. O(1). */
  wake(reason: ParkReason): void {
    this.#order.wake(reason)
  }

  /** Retries all parked items. */
  wakeParked(): void {
    for (const reason of parkReasons) this.wake(reason)
  }

  /** Recomputes the class and the delay of every group. They can change although the replicas did not. */
  reclassify(judge: (like: GroupFacts<F>) => Pick<GroupFacts<F>, 'class' | 'readyMs'> | undefined): void {
    for (const group of this.#allGroups()) {
      const now = judge(group)
      if (now === undefined) continue
      // A retry backoff is kept.
      const readyMs = Math.max(now.readyMs, group.backoffMs)
      if (now.class !== group.class) this.#again(group, now)
      else if (group.state === 'waiting' && readyMs < group.readyMs) this.#again(group, { class: now.class, readyMs })
    }
  }

  /** Drops the groups that match. Running copies go on. */
  dropGroups(matches: (facts: F) => boolean): void {
    for (const group of this.#allGroups()) if (matches(group.facts)) this.#dropGroup(group)
  }

  /** Sets the expected chunk size. More small copies can run at once. */
  expect(bytes: number): void {
    this.#slots.expect(bytes)
  }

  /**
   * Starts copies in priority order. Stops early when `isLong` returns true, and `nextMs` then asks for another call.
   * `isLong` applies only after one copy has started, or groups that wake and park again could starve the rest.
   */
  start(
    nowMs: number,
    plan: (item: RepairItem<F>, slots: SlotView) => PlanAnswer<P>,
    isLong = (): boolean => false,
  ): RunningCopy<P, F>[] {
    this.#order.promoteDue(nowMs)
    const started: RunningCopy<P, F>[] = []
    this.#unfinished = this.#forget()
    for (let visits = 0; this.#slots.free; visits++) {
      const group = this.#order.first
      if (group === undefined || this.isHeld(group.class)) break
      if (visits === visitsMax || (started.length > 0 && isLong())) {
        this.#unfinished = true
        break
      }
      const item = itemOf(group, group.first)
      const answer = plan(item, this.#slots)
      if (answer.kind === 'start') {
        started.push(this.#run(item, answer.plan, nowMs))
      } else if (answer.kind === 'stale') {
        this.#remove(item.chunk)
      } else if (answer.kind === 'park' && answer.alone === true && group.size > 1) {
        this.#remove(item.chunk)
        this.#order.park(this.#newGroup(item, item.chunk), answer.reason)
      } else {
        // Close the group, or an update of the chunk would find it already there and leave it parked.
        if (answer.kind === 'park' && answer.alone === true) this.#close(group)
        if (answer.kind === 'park') this.#order.park(group, answer.reason)
        else if (answer.kind === 'drop') this.#dropGroup(group)
        else this.#again(group, answer)
        this.#order.promoteDue(nowMs)
      }
    }
    return started
  }

  /** The copy reached its target but is not committed. Frees its slots, unless `landedMax` copies already wait. */
  land(chunk: ChunkId): void {
    const running = this.#running.get(chunk)
    assert(running?.landed === false, 'only a running copy lands, and once')
    if (this.#landed >= landedMax) return
    running.landed = true
    this.#landed++
    this.#release(running.plan, true)
  }

  /** Ends the copy. With `retryMs` it failed and is requeued for that time. */
  finish(chunk: ChunkId, retryMs: number | undefined): void {
    const running = this.#running.get(chunk)
    assert(running !== undefined, 'only a running copy finishes')
    const { plan, item, landed } = running
    this.#running.delete(chunk)
    if (landed) this.#landed--
    else this.#release(plan, retryMs === undefined)
    this.#where.delete(chunk)
    this.#count(item.class, -1)
    if (retryMs !== undefined) {
      const again = { ...item, attempts: item.attempts + 1, readyMs: retryMs, backoffMs: retryMs }
      this.#add(chunk, again, this.#groupLike(again))
    }
  }

  #release(plan: P, made: boolean): void {
    this.#slots.release(plan, made)
    this.wake('source-busy')
    this.wake('target-busy')
  }

  /** When to call `start` next if no event occurs. Undefined: only after an event. */
  nextMs(nowMs: number): number | undefined {
    return this.#unfinished ? nowMs : this.#order.nextMs
  }

  #run(item: RepairItem<F>, plan: P, nowMs: number): RunningCopy<P, F> {
    this.#slots.take(plan)
    this.#remove(item.chunk)
    const running = { item, plan, startedMs: nowMs, landed: false }
    this.#running.set(item.chunk, running)
    this.#where.set(item.chunk, running)
    this.#count(item.class, 1)
    return running
  }

  #reclass({ item }: Running<P, F>, to: RepairClass): void {
    this.#count(item.class, -1)
    item.class = to
    this.#count(to, 1)
  }

  #groupLike(facts: GroupFacts<F>): RepairGroup<F> | undefined {
    for (const group of this.#groups.get(facts.kind) ?? []) {
      if (group.readyMs === facts.readyMs && byRank(group, facts) === 0) return group
    }
    return undefined
  }

  /** `alike`: the chunk's group, if one exists. */
  #add(chunk: ChunkId, facts: GroupFacts<F>, alike: RepairGroup<F> | undefined): void {
    if (alike === undefined) {
      const group = this.#newGroup(facts, chunk)
      this.#take(group)
      this.#order.wait(group)
      return
    }
    this.#where.set(chunk, alike)
    alike.add(chunk)
    this.#count(alike.class, 1)
    this.#settle(alike)
  }

  /** Lets the group accept more items. */
  #take(group: RepairGroup<F>): void {
    const groups = this.#groups.get(group.kind)
    if (groups === undefined) this.#groups.set(group.kind, [group])
    else groups.push(group)
  }

  #newGroup(facts: GroupFacts<F>, first: ChunkId): RepairGroup<F> {
    const group = new RepairGroup<F>(facts, (chunk, own) => this.#where.get(chunk) === own)
    this.#where.set(first, group)
    group.add(first)
    this.#groupsOf(group.class).add(group)
    this.#count(group.class, 1)
    return group
  }

  #count(of: RepairClass, by: number): void {
    const index = repairClasses.indexOf(of)
    this.#counts[index] = (this.#counts[index] ?? 0) + by
    this.#size += by
  }

  #groupsOf(of: RepairClass): GroupList<F> {
    const groups = this.#byClass[repairClasses.indexOf(of)]
    assert(groups !== undefined, 'every class has a group list')
    return groups
  }

  #allGroups(): RepairGroup<F>[] {
    return this.#byClass.flatMap((groups) => [...groups])
  }

  /** Reorders or removes the group after its members changed. */
  #settle(group: RepairGroup<F>): void {
    if (group.size > 0) this.#order.changed(group)
    else this.#forgetGroup(group)
  }

  #forgetGroup(group: RepairGroup<F>): void {
    this.#order.leave(group)
    this.#groupsOf(group.class).delete(group)
    this.#close(group)
  }

  /** Stops the group from accepting more items. */
  #close(group: RepairGroup<F>): void {
    const groups = this.#groups.get(group.kind) ?? []
    const at = groups.indexOf(group)
    if (at >= 0) groups.splice(at, 1)
    if (groups.length === 0) this.#groups.delete(group.kind)
  }

  #again(group: RepairGroup<F>, answer: { readonly class: RepairClass; readonly readyMs: number }): void {
    this.#close(group)
    this.#groupsOf(group.class).delete(group)
    this.#count(group.class, -group.size)
    this.#order.leave(group)
    group.class = answer.class
    group.readyMs = answer.readyMs
    this.#count(group.class, group.size)
    this.#groupsOf(group.class).add(group)
    if (this.#groupLike(group) === undefined) this.#take(group)
    this.#order.wait(group)
  }

  #dropGroup(group: RepairGroup<F>): void {
    this.#count(group.class, -group.size)
    this.#forgetGroup(group)
    group.state = 'gone'
    this.#gone.push(group)
  }

  /** Releases some ids of dropped groups. Returns true if more remain. */
  #forget(): boolean {
    const group = this.#gone[0]
    if (group === undefined) return false
    const chunks = group.takeRest(forgetMax)
    for (const chunk of chunks) if (this.#where.get(chunk) === group) this.#where.delete(chunk)
    if (chunks.length < forgetMax) this.#gone.shift()
    return this.#gone.length > 0
  }

  #remove(chunk: ChunkId): void {
    const group = this.#where.get(chunk)
    if (!(group instanceof RepairGroup)) return
    this.#where.delete(chunk)
    if (group.state === 'gone') return
    group.removed()
    this.#count(group.class, -1)
    this.#settle(group)
  }

  /** Evicts until `entry` fits. Returns false if nothing less urgent is left. */
  #makeRoom(entry: RepairEntry<F>): boolean {
    while (this.fill >= 1) {
      const group = this.#lessUrgent(entry)
      this.addOverflow((group ?? entry).class)
      this.#leftOut((group ?? entry).facts)
      if (group === undefined) return false
      this.#remove(group.last)
    }
    return true
  }

  /** The group to evict from: the least urgent class, else a parked one of the same class unless `entry` would park. */
  #lessUrgent(entry: RepairEntry<F>): RepairGroup<F> | undefined {
    const own = repairClasses.indexOf(entry.class)
    for (let index = repairClasses.length - 1; index > own; index--) {
      const group = this.#byClass[index]?.last
      if (group !== undefined) return group
    }
    const alike = this.#groupLike({ ...entry, attempts: 0 })
    if (alike !== undefined && isParked(alike.state)) return undefined
    return this.#order.parkedOf(entry.class)
  }
}

function itemOf<F>(group: RepairGroup<F>, chunk: ChunkId): RepairItem<F> {
  const { attempts, sinceMs, readyMs, facts, kind } = group
  return { chunk, class: group.class, attempts, sinceMs, readyMs, facts, kind }
}

function isParked(state: GroupState): state is ParkReason {
  return parkReasons.some((reason) => reason === state)
}
