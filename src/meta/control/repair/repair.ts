/**
 * The repair controller: queues under-replicated chunks in order of risk and schedules their copies.
 *
 * Chunks arrive from committed entries, from disk scans, and from the stored index of under-replicated chunks at the
 * start of a term. A queue entry may be stale, so its class is recomputed just before the copy starts (copies.ts).
 */

import { IndexedHeap } from '../../../base/heap.ts'
import { isReferenced } from '../../../core/meta/replicas/chunks.ts'
import type { ChunkRecord, DiskChunkRecord, ReplicaRecord } from '../../../core/meta/schema/records.ts'
import { type PlanAnswer, type QueuePlace, type RepairItem, RepairQueue } from '../../../core/repair/queue.ts'
import type { SlotView } from '../../../core/repair/slots.ts'
import { type ChunkId, type DiskNumber, formatChunkId, type NodeId } from '../../../model/ids.ts'
import { type ParkReason, type RepairClass, repairClasses, underReplicatedClasses } from '../../../model/states.ts'
import { wasWrittenAlone } from '../alone/pair.ts'
import { type ChunkFacts, factsOf } from './chunk-facts.ts'
import { discardedOf } from './discarded.ts'
import { copyingMs } from '../verify/replica-verifier.ts'
import { LastCopyBytes } from '../status/last-copy-bytes.ts'
import { countedFactors, MinReplicationFactor } from '../status/min-replication.ts'
import { LostChunks, mayRecover } from './lost-chunks.ts'
import { type TrackedRead, StaleReadTracker } from '../runtime/stale-read-tracker.ts'
import { RepairBudget } from './budget.ts'
import { type CopyFailures, type CopyOutcome, type CopyParts, RepairCopies } from './copies.ts'
import { RepairHolds } from './holds.ts'
import { RepairMeter } from './meter.ts'
import type { Plan, PlannerParts } from './plan.ts'
import { coarse, kindOf, Planner } from './planner.ts'
import { Salvage } from './salvage.ts'
import { Alarm, Worker, type LeaderContext } from '../runtime/leader-context.ts'
import { classOf, isComplete, type Redundancy, redundancyOf } from './redundancy.ts'
import { type CopyHistory, MemberPlanner } from './stripes/member-planner.ts'
import { StripeMembers } from './stripes/members.ts'
import { summarize } from './stripes/summary.ts'
import { countedKindOf } from '../summaries/samples.ts'
import type { Summaries } from '../summaries/summaries.ts'

export interface RepairParts extends PlannerParts, CopyParts {
  readonly summaries: Summaries
  /** True while the search for under-replicated chunks goes on. */
  isScanning(): boolean
  /** Chunks that could not be copied may be now. */
  unparked(): void
  /** A chunk is over-replicated. */
  surplus(chunk: ChunkId): void
  /** A stripe has more than m members on one of several machines. */
  unsafeStripe(): void
  /** A chunk has no valid replica left. */
  lost(chunk: ChunkId): void
  /** Likewise for a chunk that no live object refers to. */
  lostDeleted(chunk: ChunkId, record: ChunkRecord): void
  /** A chunk waits for the check of some of these replicas. */
  awaited(replicas: readonly ReplicaRecord[]): void
  /** Requests a rescan of all disks, because the set of lost chunks overflowed. */
  rescanAll(): void
  /** An under-replicated chunk did not fit the queue. */
  leftOut(replicas: readonly ReplicaRecord[]): void
  /** A copy was scheduled for a chunk with these replicas. */
  ordered(replicas: readonly ReplicaRecord[], need: RepairClass, from: NodeId, to: NodeId): void
  /** Copies finished or failed, and their slots have been refilled. */
  copyEnded(): void
  /** All finished copies have been processed, and no under-replicated chunk is being copied. */
  becameIdle(): void
}

/** About 100 MB when it is full. */
const queueMax = 1_048_576
const dirtyMax = 65_536
const shortPage = 512
const dirtyPage = 64
/** Time limit of one planning round, after which the controller yields. */
const roundMs = 2
/** Park reasons that mean that no target exists. */
export const noTargetReasons: readonly ParkReason[] = ['no-target', 'no-space', 'list-full']

const lacksNodeReasons: readonly ParkReason[] = ['no-target', 'list-full', 'source-away']

export class Repair {
  readonly queue: RepairQueue<Plan, ChunkFacts>
  readonly meter: RepairMeter
  readonly holds: RepairHolds
  readonly budget: RepairBudget
  readonly lost: LostChunks
  readonly lastCopyBytes: LastCopyBytes
  readonly minReplication: MinReplicationFactor
  readonly members: StripeMembers
  readonly planner: Planner
  readonly #context: LeaderContext
  readonly #parts: RepairParts
  readonly #dirty = new Set<ChunkId>()
  /** Dirty chunks that may be under-replicated and are not queued yet. */
  readonly #unclear = new Set<ChunkId>()
  readonly #dirtyPump: Worker
  readonly #alarm: Alarm
  readonly #budgetAlarm: Alarm
  /** Chunks that wait for their `copying` replicas, by deadline. */
  readonly #deferred = new IndexedHeap<ChunkId, number>((a, b) => a - b)
  readonly #deferredAlarm: Alarm
  readonly #copies: RepairCopies
  readonly #salvage: Salvage
  readonly #staleReads = new StaleReadTracker(dirtyMax, (chunk) => this.changed(chunk))
  #dirtyOverflow = false
  /** A copy has ended since the last `becameIdle` call. */
  #hasCopied = false
  /** Copies have ended in this event-loop iteration. */
  #isReplacing = false

  constructor(context: LeaderContext, parts: RepairParts) {
    this.#context = context
    this.#parts = parts
    this.queue = new RepairQueue(context.config.repair, queueMax, ({ replicas }) => parts.leftOut(replicas))
    this.lost = new LostChunks(() => parts.rescanAll())
    this.lastCopyBytes = new LastCopyBytes(context, this.queue)
    this.minReplication = new MinReplicationFactor(context, undefined, () => countedFactors(context, parts.summaries))
    this.meter = new RepairMeter(context)
    this.budget = new RepairBudget(context)
    this.holds = new RepairHolds(context, parts.topology, parts.sessions, () => this.#holdsChanged())
    this.#copies = new RepairCopies(context, parts, this.budget)
    const history: CopyHistory = {
      targetOf: (chunk) => this.queue.get(chunk)?.running?.plan.targetDisk ?? this.#copies.targetOf(chunk),
      timedOutFor: (chunk) => this.#copies.failuresOf(chunk)?.late ?? [],
    }
    const memberPlanner = new MemberPlanner(context, parts, this.budget, history)
    this.members = new StripeMembers(context, {
      topology: parts.topology,
      moving: (chunk) => parts.moving(chunk),
      isKnown: (chunk) => this.lost.has(chunk) || this.queue.get(chunk) !== undefined,
      unsafe: () => parts.unsafeStripe(),
      seemsLost: (chunk) => this.#seemsLost(chunk),
      judged: (chunk, facts, redundancy, sinceMs) => this.#enqueue(chunk, facts, redundancy, sinceMs),
    })
    this.planner = new Planner(context, parts, this.budget, history, memberPlanner, () => this.#hasLiveWork())
    this.#salvage = new Salvage(context, parts, this.#copies, memberPlanner, () => this.holds.from === 'last-copy')
    this.#dirtyPump = new Worker(context, 'check changed chunks', () => this.#checkDirty())
    this.#alarm = new Alarm(context, () => this.schedule())
    this.#budgetAlarm = new Alarm(context, () => {
      this.queue.wake('budget')
      this.schedule()
    })
    this.#deferredAlarm = new Alarm(context, () => this.#checkDeferred())
  }

  /** The record of a chunk changed, or may have. A chunk that was `created` with all that it needs is not read again. */
  changed(chunk: ChunkId, created?: ChunkRecord): void {
    if (created && isComplete(this.#parts.topology, created)) return this.minReplication.saw(chunk, created.copies)
    if (this.#dirty.size >= dirtyMax) this.#dirtyOverflow = true
    else this.#dirty.add(chunk)
    this.#staleReads.changed(chunk)
    this.#dirtyPump.kick()
  }

  /** Starts tracking the changes during a read. The caller must call `end`. */
  trackRead(): TrackedRead {
    return this.#staleReads.begin()
  }

  /** Known under-replicated chunks, including lost ones. */
  get short(): number {
    return this.lost.size + this.queue.short
  }

  /** Missing replicas of all queued chunks. Visits every repair group. */
  get copiesMissing(): number {
    const lacks = ({ wanted, replicas }: ChunkFacts): number =>
      Math.max(1, wanted - this.#parts.topology.counted(replicas).length)
    let missing = 0
    for (const { item } of this.queue.runningCopies())
      if (underReplicatedClasses.includes(item.class)) missing += lacks(item.facts)
    for (const group of this.queue.groups)
      if (underReplicatedClasses.includes(group.class)) missing += group.size * lacks(group.facts)
    return missing
  }

  /** True while an under-replicated chunk is being copied. */
  get copiesShort(): boolean {
    return this.queue.runningCopies().some(({ item }) => underReplicatedClasses.includes(item.class))
  }

  /** The chunk's place in the queue, or that of the unlisted group that counts it. */
  placeOf(chunk: ChunkId): QueuePlace<Plan, ChunkFacts> | undefined {
    const place = this.queue.get(chunk)
    const record = place !== undefined || this.queue.unlisted.isEmpty ? undefined : this.#context.points.chunk(chunk)
    if (record === undefined || !isReferenced(record)) return place
    const group = this.queue.unlisted.get(countedKindOf({ ...record, wanted: record.copies }))
    return group && { item: { ...group, chunk }, at: group.state, running: undefined }
  }

  /** True when the chunk needs a replica and no node can take it. */
  hasNoTarget(chunk: ChunkId): boolean {
    const at = this.placeOf(chunk)?.at
    return noTargetReasons.some((reason) => reason === at)
  }

  /** Counts the chunks of these classes that have no target. Visits every repair group. */
  stuck(classes: readonly RepairClass[]): number {
    return this.queue.countParked(
      (reason, { class: need }) => noTargetReasons.includes(reason) && classes.includes(need),
    )
  }

  /** True while a live chunk may lack a replica that it can get without another node. */
  #hasLiveWork(): boolean {
    const lacksNode = this.queue.countParked(
      (reason, { class: need }) => lacksNodeReasons.includes(reason) && underReplicatedClasses.includes(need),
    )
    return this.queue.short > lacksNode || this.#parts.isScanning()
  }

  /** True when every possibly under-replicated chunk has been checked. */
  get isClear(): boolean {
    return this.#unclear.size === 0
  }

  /** True while a copy of the chunk to the disk is in flight, so the replica there is not an orphan. */
  copying(disk: DiskNumber, chunk: ChunkId): boolean {
    return this.#copies.has(disk, chunk)
  }

  /** Wakes the chunks that waited for these deletions. Deleting an orphan commits no entry, so nothing else would. */
  deleted(chunks: readonly ChunkId[]): void {
    for (const chunk of chunks) if (this.queue.get(chunk)?.at === 'being-deleted') this.changed(chunk)
  }

  failuresOf(chunk: ChunkId): CopyFailures | undefined {
    return this.#copies.failuresOf(chunk)
  }

  /** Retries the parked chunks after a change in the cluster. */
  unpark(): void {
    this.queue.wakeParked()
    this.#parts.unparked()
    this.#salvage.wake()
    this.schedule()
  }

  /** Reclassifies the queue after a change in replica health or free space. */
  reconsider(): void {
    this.queue.reclassify((like) => this.planner.classify(like))
    this.unpark()
  }

  /** Updates the queued replicated chunks after a change of their disks, without reading them. */
  judgeQueued(): void {
    this.queue.dropGroups((facts) => !facts.stripe && redundancyOf(this.#parts.topology, facts).need === 'none')
    this.queue.reclassify((like) => this.planner.classify(like))
  }

  /** The check of a disk has begun. Forgets the chunks that now only wait for it. */
  checkBegan(): void {
    this.queue.dropGroups((facts) => {
      const waits = redundancyOf(this.#parts.topology, facts).need === 'checking'
      if (waits) this.awaitChecks(facts)
      return waits
    })
    for (const chunk of this.lost.recoverable()) this.#recheck(chunk)
    this.reconsider()
  }

  awaitChecks({ replicas, stripe }: ChunkFacts): void {
    this.#parts.awaited(stripe?.members.flat() ?? replicas)
  }

  /** Scans the stored index of under-replicated chunks, most urgent class first. */
  async scanShort(classes: readonly RepairClass[] = repairClasses): Promise<void> {
    for (const index of classes.map((name) => repairClasses.indexOf(name))) {
      let from: ChunkId | undefined = 0
      while (from !== undefined && !this.#fullDownTo(index)) from = await this.#scanShortPage(index, from)
      this.schedule()
    }
  }

  /** Scans one page, and returns the start of the next. */
  async #scanShortPage(classIndex: number, from: ChunkId): Promise<ChunkId | undefined> {
    const reading = this.trackRead()
    try {
      const page = await this.#context.queries.short(classIndex, from, shortPage)
      const records = await this.#records(page.map(({ chunk }) => chunk))
      for (const [i, { chunk, sinceMs }] of page.entries()) {
        if (!reading.isStale(chunk)) this.#checkChunk(chunk, records[i], this.#context.fromWallMs(sinceMs))
      }
      const last = page.at(-1)
      return last === undefined || page.length < shortPage ? undefined : last.chunk + 1
    } finally {
      reading.end()
    }
  }

  /** True when the queue is full and holds nothing less urgent to evict, so further scanning is useless. */
  #fullDownTo(classIndex: number): boolean {
    if (this.queue.fill < 1) return false
    if (repairClasses.some((name, index) => index > classIndex && this.queue.count(name) > 0)) return false
    this.queue.addOverflow(repairClasses[classIndex] ?? 'last-copy')
    return true
  }

  /** Checks a chunk from a disk scan. The entry has no reference count, so a chunk that seems lost is looked up. */
  scanned(chunk: ChunkId, record: DiskChunkRecord & Pick<ChunkRecord, 'awaitsRefill'>, isRoutine: boolean): void {
    if (record.awaitsRefill === true) return
    if (record.stripe !== undefined) return this.members.scanned(chunk, record.stripe, record, isRoutine)
    const facts = this.#factsOf(chunk, record)
    // Computed only once: a new leader does this for every replica in the cluster.
    const redundancy = redundancyOf(this.#parts.topology, facts)
    const copying = facts.replicas.some((replica) => replica.state === 'copying')
    const none = facts.wanted > 0 && redundancy.counted.length === 0 && redundancy.need !== 'checking'
    if (redundancy.need === 'lost' && this.lost.isFull) this.lost.leaveOut()
    // Forces a rescan of the disk, since no other index lists chunks whose disks are down.
    else if (none && this.#dirty.size >= dirtyMax) this.queue.addOverflow('last-copy')
    else if (copying || none) {
      if (none) this.#unclear.add(chunk)
      this.changed(chunk)
    } else this.#enqueue(chunk, facts, redundancy, undefined)
  }

  #factsOf(chunk: ChunkId, { copies, replicas, keptMs }: DiskChunkRecord): ChunkFacts {
    return { wanted: copies, replicas, moving: this.#parts.moving(chunk), keptMs }
  }

  /** Has a member looked up that cannot be decoded. Returns false if it is already known to be lost. */
  #seemsLost(chunk: ChunkId): boolean {
    if (this.lost.has(chunk)) return false
    if (this.lost.isFull) this.lost.leaveOut()
    else if (this.#dirty.size >= dirtyMax) this.queue.addOverflow('last-copy')
    else this.#recheck(chunk)
    return true
  }

  /** Bypasses `dirtyMax`: no other index lists the chunk if its missing replicas are on down disks. */
  #recheck(chunk: ChunkId): void {
    this.#dirty.add(chunk)
    this.#unclear.add(chunk)
    this.changed(chunk)
  }

  /** Starts all copies that can start. Called after any change that may allow more. */
  schedule(): void {
    if (this.#context.ended) return
    const nowMs = this.#context.nowMs()
    const expectedBytes = this.meter.meanBytes
    this.queue.expect(this.meter.recentBytes)
    this.planner.begin()
    const stale: ChunkId[] = []
    const planOf = (item: RepairItem<ChunkFacts>, slots: SlotView): PlanAnswer<Plan> => {
      const answer = this.planner.plan(item, slots)
      if (answer.kind === 'start') this.budget.charge(answer.plan, expectedBytes)
      else if (answer.kind === 'stale') stale.push(item.chunk)
      // Trim the surplus replica now, because a better placement may never appear.
      else if (answer.kind === 'park' && answer.reason === 'no-better-zone' && answer.alone === true) {
        this.#parts.surplus(item.chunk)
      }
      return answer
    }
    const started = this.queue.start(nowMs, planOf, () => this.#context.nowMs() - nowMs >= roundMs)
    for (const chunk of stale) this.#recheck(chunk)
    if (started.length > 0) this.meter.started(this.queue, started.length)
    for (const { item, plan } of started) {
      this.#parts.ordered(item.facts.replicas, item.class, plan.source, plan.target)
      this.#context.run('repair a chunk', async () => {
        const landed = (bytes: number): void => this.#landed(item.chunk, bytes)
        this.#copied(item.chunk, await this.#copies.make(item, plan, expectedBytes, landed))
      })
    }
    this.#alarm.set(this.queue.nextMs(nowMs))
    // If all budgets are open by now, fire at once: this call replaces the alarm that would have woken the queue.
    this.#budgetAlarm.set(this.queue.isParked('budget') ? (this.budget.nextMs ?? this.#context.nowMs()) : undefined)
    this.meter.settled(this.queue)
  }

  #holdsChanged(): void {
    const { preset, rateMax } = this.holds.settings
    this.budget.set(preset, rateMax)
    this.queue.heldFrom = this.holds.from
    this.#parts.unparked()
    this.queue.wake('budget')
    this.#salvage.wake()
    this.schedule()
  }

  async #checkDirty(): Promise<void> {
    while (this.#dirty.size > 0) {
      const chunks: ChunkId[] = []
      for (const chunk of this.#dirty) {
        this.#dirty.delete(chunk)
        if (chunks.push(chunk) === dirtyPage) break
      }
      this.#dirtyPump.progressed()
      await this.checkChunks(chunks)
      if (this.#dirty.size === 0) this.schedule()
    }
    if (this.#hasCopied && this.isClear && !this.copiesShort) {
      this.#hasCopied = false
      this.#parts.becameIdle()
    }
    if (!this.#dirtyOverflow) return
    this.#dirtyOverflow = false
    await this.scanShort()
  }

  async checkChunks(chunks: readonly ChunkId[]): Promise<void> {
    const reading = this.trackRead()
    try {
      const records = await this.#records(chunks)
      for (const [i, chunk] of chunks.entries()) {
        if (!reading.isStale(chunk)) this.#checkChunk(chunk, records[i], undefined)
      }
    } finally {
      reading.end()
      for (const chunk of chunks) if (!this.#dirty.has(chunk)) this.#unclear.delete(chunk)
    }
  }

  /** Reads chunk records. A lost chunk that no object refers to yields undefined, like one that awaits refill. */
  async #records(chunks: readonly ChunkId[]): Promise<(ChunkRecord | undefined)[]> {
    const { queries } = this.#context
    const records = (await queries.chunks(chunks)).map((record) => (record?.awaitsRefill ? undefined : record))
    const entries = chunks.map((chunk, i) => ({ chunk, record: records[i] }))
    const lost = entries.filter(({ chunk, record }) => record !== undefined && this.#hasNoSource(chunk, record))
    const discarded = await discardedOf(queries, lost)
    for (const { chunk, record } of lost) if (record && discarded.has(chunk)) this.#parts.lostDeleted(chunk, record)
    return entries.map(({ chunk, record }) => (discarded.has(chunk) ? undefined : record))
  }

  #hasNoSource(chunk: ChunkId, record: ChunkRecord): boolean {
    const { topology } = this.#parts
    if (topology.counted(record.replicas).length > 0) return false
    return (
      record.stripe === undefined ||
      redundancyOf(topology, factsOf(this.#context.points, chunk, record)).need === 'lost'
    )
  }

  #checkChunk(chunk: ChunkId, record: ChunkRecord | undefined, sinceMs: number | undefined): void {
    if (record === undefined || !isReferenced(record)) {
      this.queue.drop(chunk)
      this.lost.delete(chunk)
      this.minReplication.forget(chunk)
      return
    }
    if (record.stripe !== undefined) return this.members.check(record.stripe, { chunk, sinceMs })
    if (this.#stillCopying(chunk, record)) return
    const facts = this.#factsOf(chunk, record)
    this.#enqueue(chunk, facts, redundancyOf(this.#parts.topology, facts), sinceMs)
  }

  /** True while in-flight client writes may still complete the chunk's replicas. */
  #stillCopying(chunk: ChunkId, record: ChunkRecord): boolean {
    const copying = record.replicas.filter((replica) => replica.state === 'copying')
    if (copying.length === 0) return false
    const { topology, sessions, verifier } = this.#parts
    const committedMs = Math.min(
      this.#context.nowMs(),
      this.#context.fromWallMs(this.#context.startOf(record.committedMs)),
    )
    verifier.watchCopying(chunk, record.replicas, committedMs)
    const awaited = copying.filter((replica) => sessions.ofDisk(replica.disk) !== undefined).length
    const untilMs = committedMs + copyingMs
    if (untilMs <= this.#context.nowMs() || this.#deferred.size >= dirtyMax) return false
    const counted = topology.counted(record.replicas)
    if (counted.length + awaited < record.copies || wasWrittenAlone(topology, counted)) return false
    this.#deferred.set(chunk, untilMs)
    this.#deferredAlarm.setEarlier(untilMs)
    this.queue.drop(chunk)
    return true
  }

  #checkDeferred(): void {
    for (;;) {
      const first = this.#deferred.peek()
      if (first === undefined) return
      if (first.value > this.#context.nowMs()) {
        this.#deferredAlarm.setEarlier(first.value)
        return
      }
      this.#deferred.pop()
      this.changed(first.key)
    }
  }

  #enqueue(chunk: ChunkId, facts: ChunkFacts, { need, counted }: Redundancy, sinceMs: number | undefined): void {
    const { topology } = this.#parts
    if (facts.keptMs !== undefined) this.minReplication.forget(chunk)
    else if (facts.stripe !== undefined) this.minReplication.sawMember(chunk, facts.stripe.m)
    else if (facts.wanted > 0) this.minReplication.saw(chunk, facts.wanted)
    if (need !== 'lost') this.lost.delete(chunk)
    else if (this.lost.add(chunk, mayRecover(facts, topology))) {
      this.#context.log.debug('chunk without a copy', { chunk: formatChunkId(chunk) })
      this.#parts.lost(chunk)
    }
    if (need === 'lost') this.#salvage.add(chunk, facts)
    const quarantined =
      counted.length >= facts.wanted &&
      facts.wanted > 0 &&
      facts.replicas.some((replica) => replica.state === 'corrupt')
    // A surplus replica may occupy the list slot that a better placed one needs.
    const inTheWay = need !== 'none' && counted.length > facts.wanted && !topology.hasRoom(facts.replicas)
    if (need === 'surplus' || quarantined || inTheWay) this.#parts.surplus(chunk)
    if (need === 'checking') this.awaitChecks(facts)
    if (need === 'none' || need === 'lost' || need === 'checking' || need === 'surplus') {
      this.queue.drop(chunk)
      return
    }
    const known = this.queue.get(chunk)?.item
    const unlisted = known || this.queue.unlisted.isEmpty ? undefined : this.queue.unlisted.get(countedKindOf(facts))
    const since = Math.min(
      (known ?? unlisted)?.sinceMs ?? Number.POSITIVE_INFINITY,
      sinceMs === undefined ? this.planner.since(facts, counted) : coarse(sinceMs),
    )
    const readyMs = this.planner.readyMs(need, facts, counted, since)
    const kept = summarize(topology, facts)
    const rank = classOf(need, facts, counted)
    this.queue.put(chunk, { class: rank, sinceMs: since, readyMs, facts: kept, kind: kindOf(kept) })
    if (unlisted !== undefined && this.queue.get(chunk) !== undefined)
      this.queue.unlisted.subtract(unlisted.kind, rank, 1)
  }

  /** Frees the copy's slot before its commit, which is batched with those of later copies. */
  #landed(chunk: ChunkId, bytes: number): void {
    this.meter.landed(bytes)
    this.queue.land(chunk)
    this.#replace()
  }

  #copied(chunk: ChunkId, outcome: CopyOutcome): void {
    if (outcome.kind === 'over') return
    this.#hasCopied = true
    if (outcome.kind === 'made') this.meter.copied(outcome.bytes)
    this.queue.finish(chunk, outcome.kind === 'failed' ? outcome.retryMs : undefined)
    // The copy may have been smaller than estimated.
    this.queue.wake('budget')
    this.#recheck(chunk)
    this.#replace()
  }

  /** Refills slots once per event-loop iteration. One entry commits hundreds of copies, and each round is costly. */
  #replace(): void {
    if (this.#isReplacing) return
    this.#isReplacing = true
    this.#context.run('start further copies', async () => {
      await this.#context.turn()
      this.#isReplacing = false
      this.schedule()
      if (this.queue.running === 0) this.#parts.changes.flush()
      this.#parts.copyEnded()
    })
  }
}
