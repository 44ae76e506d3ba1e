/**
 * The repair queue: which chunk is copied next, under slots on both sides.
 *
 * Order (group-order.ts): class, then attempts so far, then age, then id. Chunks that are alike are kept together (group.ts) and
 * wait, park, wake and leave together, so that what a million of them cost does not grow with their number. An item whose wait is
 * not over is not in the order yet; one that cannot start is parked under a named reason and blocks nobody behind it. A full queue
 * gives up an item of a lower class for one of a higher class, or a parked one for one that is not, and remembers that it
 * `overflowed`: whoever fills it scans again later.
 *
 * Invariants: an item starts only when no ready item before it could have started; no node exceeds its source or target
 * slots, nor all together `copiesMax`; nothing of a held class starts; a chunk is in the queue at most once.
 * Pure: time is an argument, where to copy from and to is asked of `plan`.
 */

import { assert } from '../../base/assert.ts'
import { PagedMap } from '../../base/paged-map.ts'
import type { ChunkId } from '../../model/ids.ts'
import { type ParkReason, parkReasons, type RepairClass, repairClasses, shortClasses } from '../../model/states.ts'
import { Lot, type LotFacts, Lots, type LotState, type LotView } from './group.ts'
import { byRank, LotOrder } from './group-order.ts'
import { type CopyPlan, type RepairSlots, Slots, type SlotView } from './slots.ts'

/** `kind` is equal for chunks whose `facts` say the same: `plan` is asked about one of them for all. */
export interface RepairItem<F> extends LotFacts<F> {
  readonly chunk: ChunkId
  /** When the shortfall began, as far as is known. */
  readonly sinceMs: number
  /** Not started before this. */
  readonly readyMs: number
  /** What `plan` needs to know of the chunk. */
  readonly facts: F
}

/** What is known of a chunk when it is put in. */
export type RepairEntry<F> = Omit<RepairItem<F>, 'chunk' | 'attempts'>

export type PlanAnswer<P extends CopyPlan> =
  | { readonly kind: 'start'; readonly plan: P }
  /** It cannot start, nor can any like it; `alone`: the reason is the chunk's own. */
  | { readonly kind: 'park'; readonly reason: ParkReason; readonly alone?: boolean }
  /** Not needed any more, nor is any like it. */
  | { readonly kind: 'drop' }
  /** It and those like it are of another class now, or have to wait longer: they go back into the order. */
  | { readonly kind: 'again'; readonly class: RepairClass; readonly readyMs: number }

export interface RunningCopy<P, F> {
  /** Its class and facts follow the news while it runs. */
  readonly item: RepairItem<F>
  readonly plan: P
  readonly startedMs: number
  /** It is on its target, and holds no slot any more. */
  readonly landed: boolean
}

/** The same as the queue itself has it. */
interface Running<P, F> extends RunningCopy<P, F> {
  readonly item: { -readonly [K in keyof RepairItem<F>]: RepairItem<F>[K] }
  landed: boolean
}

export interface QueuePlace<P, F> {
  readonly item: RepairItem<F>
  readonly at: 'waiting' | 'ready' | 'running' | ParkReason
  readonly running: RunningCopy<P, F> | undefined
}

/** Lots looked at in one call of `start`; what is behind them is of lower priority and is looked at by the next call. */
const looksMax = 512
/** What a lot costs in memory, in items. */
const lotCost = 8
/** Ids of lots that are gone which are forgotten in one call of `start`. */
const forgetMax = 8192
/** Copies that are made and do not count yet, without a slot: what a new leader may have to look at again. */
export const landedMax = 256

export class RepairQueue<P extends CopyPlan, F> {
  readonly #slots: Slots
  readonly #capacity: number
  readonly #leftOut: (facts: F) => void
  readonly #where = new PagedMap<Lot<F> | Running<P, F>>()
  /** By kind: those that take further items. */
  readonly #lots = new Map<string, Lot<F>[]>()
  readonly #byClass = repairClasses.map(() => new Lots<F>())
  readonly #order = new LotOrder<F>()
  readonly #gone: Lot<F>[] = []
  readonly #counts = repairClasses.map(() => 0)
  readonly #running = new Map<ChunkId, Running<P, F>>()
  #size = 0
  #landed = 0
  /** The last `start` looked at as many lots as it may and left some. */
  #unfinished = false
  /** Nothing of this class or a lower one starts; undefined: everything may. */
  heldFrom: RepairClass | undefined
  /** True when an item was given up or refused for lack of room since it was last set to false. */
  overflowed = false

  /** `capacity`: items, where a lot of any size counts as eight more. `leftOut`: an item was given up or refused for lack of room. */
  constructor(slots: RepairSlots, capacity: number, leftOut: (facts: F) => void = () => undefined) {
    assert(capacity > 0, 'queue capacity is positive')
    this.#slots = new Slots(slots)
    this.#capacity = capacity
    this.#leftOut = leftOut
  }

  get size(): number {
    return this.#size
  }

  /** Of the capacity, from 0 to about 1. */
  get fill(): number {
    let lots = 0
    for (const { size } of this.#byClass) lots += size
    return (this.#size + lotCost * lots) / this.#capacity
  }

  /** Copies that hold slots. */
  get running(): number {
    return this.#running.size - this.#landed
  }

  /** Those that have landed too. */
  runningCopies(): RunningCopy<P, F>[] {
    return [...this.#running.values()]
  }

  /** Items of a class, running ones included. */
  count(of: RepairClass): number {
    return this.#counts[repairClasses.indexOf(of)] ?? 0
  }

  /** Items with fewer copies than wanted, running ones included. */
  get short(): number {
    return shortClasses.reduce((sum, name) => sum + this.count(name), 0)
  }

  /** Reasons that some item is parked for, with their number. */
  parkedCounts(): ReadonlyMap<ParkReason, number> {
    const counts = new Map<ParkReason, number>()
    for (const { state, size } of this.#allLots()) {
      if (isParked(state)) counts.set(state, (counts.get(state) ?? 0) + size)
    }
    return counts
  }

  /** Chunks of a class, running ones included. One may come twice; and not at all, when the queue changes before the last is taken. */
  *chunksOf(of: RepairClass): Generator<ChunkId> {
    for (const { item } of this.runningCopies()) if (item.class === of) yield item.chunk
    for (const lot of this.#lotsOf(of)) yield* lot.chunks()
  }

  /** All that does not run, by what is alike in it, the most urgent class first. */
  get lots(): readonly LotView<F>[] {
    return this.#allLots()
  }

  /** Items that are parked and of which `test` is true. It looks at every lot. */
  countParked(test: (reason: ParkReason, like: LotFacts<F>) => boolean): number {
    let count = 0
    for (const lot of this.#allLots()) {
      if (isParked(lot.state) && test(lot.state, lot)) count += lot.size
    }
    return count
  }

  /** True when nothing of the class starts. */
  isHeld(of: RepairClass): boolean {
    return this.heldFrom !== undefined && repairClasses.indexOf(of) >= repairClasses.indexOf(this.heldFrom)
  }

  /** True when some item is parked for the reason. */
  isParked(reason: ParkReason): boolean {
    return this.#order.isParked(reason)
  }

  get(chunk: ChunkId): QueuePlace<P, F> | undefined {
    const place = this.#where.get(chunk)
    if (place === undefined) return undefined
    if (!(place instanceof Lot)) return { item: place.item, at: 'running', running: place }
    return place.state === 'gone' ? undefined : { item: itemOf(place, chunk), at: place.state, running: undefined }
  }

  /** Ready items that come before this one; about, where lots interleave. It looks at every lot. */
  ahead(chunk: ChunkId): number {
    const own = this.#where.get(chunk)
    if (!(own instanceof Lot)) return 0
    let count = 0
    for (const lot of this.#allLots()) {
      if (lot.state !== 'ready') continue
      const order = byRank(lot, own)
      if (order < 0) count += lot.size
      else if (order === 0) count += lot.countBelow(chunk)
    }
    return count
  }

  /**
   * Adds a chunk or changes its class and wait; its age and attempts stay. A running copy goes on, and counts in its new class: whoever
   * finishes it looks at the chunk again.
   */
  put(chunk: ChunkId, entry: RepairEntry<F>): void {
    const place = this.#where.get(chunk)
    if (place !== undefined && !(place instanceof Lot)) {
      this.#reclass(place, entry.class)
      place.item.facts = entry.facts
      place.item.kind = entry.kind
      return
    }
    const known = place?.state === 'gone' ? undefined : place
    if (known === undefined && !this.#makeRoom(entry)) return
    const attempts = known?.attempts ?? 0
    const sinceMs = known === undefined ? entry.sinceMs : Math.min(entry.sinceMs, known.sinceMs)
    // A backoff after a failed attempt outlives the news that the chunk is still short, unless it became worse.
    const backoffMs = known !== undefined && attempts > 0 && known.class === entry.class ? known.readyMs : 0
    const readyMs = Math.max(entry.readyMs, backoffMs)
    // Named one by one: a spread costs more than all the rest.
    const wanted = { class: entry.class, attempts, sinceMs, readyMs, facts: entry.facts, kind: entry.kind }
    const lot = this.#lotLike(wanted)
    // A chunk that is parked for a reason of its own is in another lot, and is tried again when there are news of it.
    if (known !== undefined && lot === known) return
    this.#remove(chunk)
    this.#add(chunk, wanted, lot)
  }

  /** Forgets a chunk. A running copy goes on, and will be one too many. */
  drop(chunk: ChunkId): void {
    const place = this.#where.get(chunk)
    if (place instanceof Lot) this.#remove(chunk)
    else if (place !== undefined) this.#reclass(place, 'surplus')
  }

  /** The reason may be gone: what is parked for it is tried again, in its order. The cost does not depend on how many there are. */
  wake(reason: ParkReason): void {
    this.#order.wake(reason)
  }

  /** Something in the cluster changed: everything that is parked is tried again. */
  wakeParked(): void {
    for (const reason of parkReasons) this.wake(reason)
  }

  /** Chunks may be of another class though their copies are the same: what does not run is judged anew. It looks at every lot. */
  reclassify(judge: (like: LotFacts<F>) => Pick<LotFacts<F>, 'class' | 'readyMs'> | undefined): void {
    for (const lot of this.#allLots()) {
      const now = judge(lot)
      if (now !== undefined && now.class !== lot.class) this.#again(lot, now)
    }
  }

  /** Copies have about so many bytes: of small ones more run at once. */
  expect(bytes: number): void {
    this.#slots.expect(bytes)
  }

  /**
   * Starts what can start, first things first. `isLong`: this call has had its time, and leaves the rest to the next (`nextMs`). Not before it
   * has started a copy, or what wakes up and is parked again could take all of that time, each time.
   */
  start(
    nowMs: number,
    plan: (item: RepairItem<F>, slots: SlotView) => PlanAnswer<P>,
    isLong = (): boolean => false,
  ): RunningCopy<P, F>[] {
    this.#order.ripen(nowMs)
    const started: RunningCopy<P, F>[] = []
    this.#unfinished = this.#forget()
    for (let looks = 0; this.#slots.free; looks++) {
      const lot = this.#order.first
      if (lot === undefined || this.isHeld(lot.class)) break
      if (looks === looksMax || (started.length > 0 && isLong())) {
        this.#unfinished = true
        break
      }
      const item = itemOf(lot, lot.first)
      const answer = plan(item, this.#slots)
      if (answer.kind === 'start') {
        started.push(this.#run(item, answer.plan, nowMs))
      } else if (answer.kind === 'park' && answer.alone === true && lot.size > 1) {
        this.#remove(item.chunk)
        this.#order.park(this.#newLot(item, item.chunk), answer.reason)
      } else {
        // By itself already: closed, or news of the chunk would find it where it belongs and leave it parked.
        if (answer.kind === 'park' && answer.alone === true) this.#close(lot)
        if (answer.kind === 'park') this.#order.park(lot, answer.reason)
        else if (answer.kind === 'drop') this.#dropLot(lot)
        else this.#again(lot, answer)
        this.#order.ripen(nowMs)
      }
    }
    return started
  }

  /** The copy of `chunk` is made and has yet to count: its nodes are free for the next one, unless too many wait like that. */
  land(chunk: ChunkId): void {
    const running = this.#running.get(chunk)
    assert(running?.landed === false, 'only a running copy lands, and once')
    if (this.#landed >= landedMax) return
    running.landed = true
    this.#landed++
    this.#release(running.plan, true)
  }

  /** The copy of `chunk` ended. `retryMs`: it failed and is tried again at that time; undefined: it leaves the queue. */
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
      const again = { ...item, attempts: item.attempts + 1, readyMs: retryMs }
      this.#add(chunk, again, this.#lotLike(again))
    }
  }

  #release(plan: P, made: boolean): void {
    this.#slots.release(plan, made)
    this.wake('source-busy')
    this.wake('target-busy')
  }

  /** When `start` may have something new to do without any event; undefined when only an event can. */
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

  #lotLike(facts: LotFacts<F>): Lot<F> | undefined {
    for (const lot of this.#lots.get(facts.kind) ?? []) {
      if (lot.readyMs === facts.readyMs && byRank(lot, facts) === 0) return lot
    }
    return undefined
  }

  /** `alike`: the lot that it belongs to, when there is one. */
  #add(chunk: ChunkId, facts: LotFacts<F>, alike: Lot<F> | undefined): void {
    if (alike === undefined) {
      const lot = this.#newLot(facts, chunk)
      this.#take(lot)
      this.#order.wait(lot)
      return
    }
    this.#where.set(chunk, alike)
    alike.add(chunk)
    this.#count(alike.class, 1)
    this.#settle(alike)
  }

  /** It takes further items. */
  #take(lot: Lot<F>): void {
    const lots = this.#lots.get(lot.kind)
    if (lots === undefined) this.#lots.set(lot.kind, [lot])
    else lots.push(lot)
  }

  #newLot(facts: LotFacts<F>, first: ChunkId): Lot<F> {
    const lot = new Lot<F>(facts, (chunk, own) => this.#where.get(chunk) === own)
    this.#where.set(first, lot)
    lot.add(first)
    this.#lotsOf(lot.class).add(lot)
    this.#count(lot.class, 1)
    return lot
  }

  #count(of: RepairClass, by: number): void {
    const index = repairClasses.indexOf(of)
    this.#counts[index] = (this.#counts[index] ?? 0) + by
    this.#size += by
  }

  #lotsOf(of: RepairClass): Lots<F> {
    const lots = this.#byClass[repairClasses.indexOf(of)]
    assert(lots !== undefined, 'every class has its lots')
    return lots
  }

  #allLots(): Lot<F>[] {
    return this.#byClass.flatMap((lots) => [...lots])
  }

  /** What comes first in it may have changed. */
  #settle(lot: Lot<F>): void {
    if (lot.size > 0) this.#order.changed(lot)
    else this.#forgetLot(lot)
  }

  #forgetLot(lot: Lot<F>): void {
    this.#order.leave(lot)
    this.#lotsOf(lot.class).delete(lot)
    this.#close(lot)
  }

  /** It takes no further items. */
  #close(lot: Lot<F>): void {
    const lots = this.#lots.get(lot.kind) ?? []
    const at = lots.indexOf(lot)
    if (at >= 0) lots.splice(at, 1)
    if (lots.length === 0) this.#lots.delete(lot.kind)
  }

  #again(lot: Lot<F>, answer: { readonly class: RepairClass; readonly readyMs: number }): void {
    this.#close(lot)
    this.#lotsOf(lot.class).delete(lot)
    this.#count(lot.class, -lot.size)
    this.#order.leave(lot)
    lot.class = answer.class
    lot.readyMs = answer.readyMs
    this.#count(lot.class, lot.size)
    this.#lotsOf(lot.class).add(lot)
    if (this.#lotLike(lot) === undefined) this.#take(lot)
    this.#order.wait(lot)
  }

  #dropLot(lot: Lot<F>): void {
    this.#count(lot.class, -lot.size)
    this.#forgetLot(lot)
    lot.state = 'gone'
    this.#gone.push(lot)
  }

  /** Forgets a part of what is gone; true when some is left. */
  #forget(): boolean {
    const lot = this.#gone[0]
    if (lot === undefined) return false
    const chunks = lot.takeRest(forgetMax)
    for (const chunk of chunks) if (this.#where.get(chunk) === lot) this.#where.delete(chunk)
    if (chunks.length < forgetMax) this.#gone.shift()
    return this.#gone.length > 0
  }

  #remove(chunk: ChunkId): void {
    const lot = this.#where.get(chunk)
    if (!(lot instanceof Lot)) return
    this.#where.delete(chunk)
    if (lot.state === 'gone') return
    lot.removed()
    this.#count(lot.class, -1)
    this.#settle(lot)
  }

  /** False when the queue is full of what is as urgent as `entry`. */
  #makeRoom(entry: RepairEntry<F>): boolean {
    while (this.fill >= 1) {
      this.overflowed = true
      const lot = this.#lessUrgent(entry)
      this.#leftOut((lot ?? entry).facts)
      if (lot === undefined) return false
      this.#remove(lot.late)
    }
    return true
  }

  /** A lot of the lowest class below that of `entry`; else a parked one of its class, unless `entry` would be parked, too. */
  #lessUrgent(entry: RepairEntry<F>): Lot<F> | undefined {
    const own = repairClasses.indexOf(entry.class)
    for (let index = repairClasses.length - 1; index > own; index--) {
      const lot = this.#byClass[index]?.late
      if (lot !== undefined) return lot
    }
    const alike = this.#lotLike({ ...entry, attempts: 0 })
    if (alike !== undefined && isParked(alike.state)) return undefined
    return this.#order.parkedOf(entry.class)
  }
}

function itemOf<F>(lot: Lot<F>, chunk: ChunkId): RepairItem<F> {
  const { attempts, sinceMs, readyMs, facts, kind } = lot
  return { chunk, class: lot.class, attempts, sinceMs, readyMs, facts, kind }
}

function isParked(state: LotState): state is ParkReason {
  return parkReasons.some((reason) => reason === state)
}
