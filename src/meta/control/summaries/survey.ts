/**
 * Finds the work that a change of some disks causes, from the placement counts. A disk is scanned only for work that is
 * due and has a target, and only in the id range of that work. Other work is shown by its number, and judged again
 * when its delay ends or the cluster changes. Without counts, each request becomes a scan of the whole disk.
 *
 * Invariant: counts only decide which records are read. Every copy, trim and delete is decided from the records.
 */

import type { UnlistedGroup } from '../../../core/repair/unlisted.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import { allDisks } from '../../state/queries.ts'
import type { Topology } from '../nodes/topology.ts'
import type { ChunkFacts } from '../repair/chunk-facts.ts'
import type { DiskScan } from '../repair/disk-scan.ts'
import { queuedIn } from '../repair/spread/exposure.ts'
import { Alarm, type LeaderContext, Worker } from '../runtime/leader-context.ts'
import { type IndexParts, IndexReads } from './index-reads.ts'
import { CountJudge, type Verdict } from './judge.ts'
import type { ChunkCount, PlacementCounts, StripeCount } from './read.ts'
import { countedKindOf, kindOfCount } from './samples.ts'
import type { Summaries } from './summaries.ts'

interface SurveyParts extends IndexParts {
  readonly topology: Topology
  readonly summaries: Summaries
  readonly scan: DiskScan
}

/** Up to this many chunks that lack a stored replica are found by their index. More need a scan, which can resume. */
const indexedMax = 65_536
const refreshMs = 1000
/** Refreshing the numbers takes at most one part in this many of the leader's time. */
const restFactor = 50
const sliceMs = 5

export class Survey {
  readonly scan: DiskScan
  readonly #context: LeaderContext
  readonly #parts: SurveyParts
  readonly #worker: Worker
  readonly #alarm: Alarm
  readonly #reads: IndexReads
  /** Apart from the others, because the status does not wait for them. */
  readonly #deletions: IndexReads
  #requested = new Set<DiskNumber>()
  /** The kinds whose chunks were left for later. */
  #later: ReadonlySet<string> = new Set()
  #usesCounts = false
  #isJudging = false
  #watched: { hasScanned?: () => boolean } | undefined
  #restMs = refreshMs
  #hasSeenAll: () => boolean = () => false

  constructor(context: LeaderContext, parts: SurveyParts) {
    this.#context = context
    this.#parts = parts
    this.scan = parts.scan
    this.#worker = new Worker(context, 'judge the placement counts', () => this.#pass())
    this.#alarm = new Alarm(context, () => this.#worker.kick())
    this.#reads = new IndexReads(context, 'find chunks to repair', parts)
    this.#deletions = new IndexReads(context, 'find replicas to delete', parts)
  }

  get usesCounts(): boolean {
    return this.#usesCounts
  }

  /** True once all requests have been served. */
  get complete(): boolean {
    const { scan } = this.#parts
    return this.#usesCounts ? this.#isSettled && !scan.hasWork : scan.complete
  }

  /** True once the latest request for all disks has been served. */
  get sawAll(): boolean {
    return this.#hasSeenAll()
  }

  get #isSettled(): boolean {
    return this.#requested.size === 0 && !this.#isJudging && this.#reads.isIdle
  }

  /** Returns a test for whether the requests made so far have been served. */
  watch(): () => boolean {
    if (!this.#usesCounts) return this.scan.watch()
    const watched = (this.#watched ??= {})
    return () => {
      this.#noteSettled()
      return watched.hasScanned?.() === true
    }
  }

  /** Called before new work too, so that a test from `watch` does not wait for that. */
  #noteSettled(): void {
    if (this.#watched === undefined || !this.#isSettled) return
    this.#watched.hasScanned = this.scan.isIdle ? () => true : this.scan.watch()
    this.#watched = undefined
  }

  addAll(): void {
    const { topology } = this.#parts
    if (this.#chooseCounts()) {
      for (const disk of topology.disks.keys()) this.#requested.add(disk)
      this.#hasSeenAll = this.watch()
      this.#worker.kick()
    } else this.#scanAll()
  }

  /** `urgent` applies to a scan of the whole disk. */
  add(disk: DiskNumber, urgent: boolean): void {
    if (!this.#chooseCounts()) return this.#parts.scan.add(disk, urgent)
    this.#requested.add(disk)
    this.#worker.kick()
  }

  /** Finds the replicas of the disk that are pending deletion. */
  addDeleting(disk: DiskNumber): void {
    if (this.#usesCounts) this.#deletions.pending('deleting', disk)
    else this.add(disk, false)
  }

  /** A hold has changed, a check has begun, or a target may have appeared. */
  reconsider(): void {
    if (this.#isJudging || this.#later.size > 0 || !this.#parts.repair.queue.unlisted.isEmpty) this.#worker.kick()
  }

  summariesChanged(): void {
    const { areUsed } = this.#parts.summaries
    if (this.#usesCounts && !areUsed) this.#fallBack()
    else if (areUsed && this.scan.hasWork) this.addAll()
  }

  chunkChanged(): void {
    if (!this.#parts.repair.queue.unlisted.isEmpty) this.#alarm.setEarlier(this.#context.nowMs() + this.#restMs)
  }

  #chooseCounts(): boolean {
    this.#noteSettled()
    if (this.#usesCounts || !this.#parts.summaries.areUsed) return this.#usesCounts
    // The counts take over from the scans that are under way.
    for (const disk of this.#parts.topology.disks.keys()) this.#requested.add(disk)
    return (this.#usesCounts = true)
  }

  #scanAll(): void {
    const { topology, scan } = this.#parts
    scan.addAll(topology.disks.keys(), (disk) => topology.disks.get(disk)?.record.live === false)
    this.#hasSeenAll = () => scan.sawAll
  }

  async #pass(): Promise<void> {
    if (!this.#usesCounts) return
    this.#noteSettled()
    // One event changes several disks.
    await this.#context.turn()
    const requested = this.#requested
    this.#requested = new Set()
    this.#isJudging = requested.size > 0
    try {
      const counts = await this.#parts.summaries.counts()
      if (counts === undefined) this.#fallBack()
      else await this.#judgeAll(counts, requested)
    } catch (error) {
      for (const disk of requested) this.#requested.add(disk)
      throw error
    } finally {
      this.#isJudging = false
    }
  }

  #fallBack(): void {
    this.#usesCounts = false
    this.#requested.clear()
    this.#later = new Set()
    this.#parts.repair.queue.unlisted.replace([])
    this.#scanAll()
  }

  async #judgeAll(counts: PlacementCounts, requested: ReadonlySet<DiskNumber>): Promise<void> {
    const context = this.#context
    const { topology, repair, scan } = this.#parts
    const startedMs = context.nowMs()
    let sliceEndMs = startedMs + sliceMs
    const pause = async (): Promise<void> => {
      await context.turn()
      sliceEndMs = context.nowMs() + sliceMs
    }
    const judge = new CountJudge(topology, repair, counts, startedMs)
    const verdicts = new Map<ChunkCount, Verdict>()
    for (const count of counts.chunks) {
      const { use, copies, disks } = count
      if (use !== 'member' && disks.length >= copies) verdicts.set(count, judge.replicated(count))
      else if (copies === 1 && disks.length === 1) verdicts.set(count, judge.members(count, disks[0] as DiskNumber))
      if (context.nowMs() >= sliceEndMs) await pause()
    }
    const crowded: StripeCount[] = []
    for (const count of requested.size === 0 ? [] : counts.stripes) {
      if (judge.isCrowded(count)) crowded.push(count)
      if (context.nowMs() >= sliceEndMs) await pause()
    }
    this.#restMs = Math.max(refreshMs, restFactor * (context.nowMs() - startedMs))
    if (!this.#usesCounts) return
    for (const count of crowded) scan.add(allDisks, false, count)
    if (requested.size > 0) {
      scan.limitTo([...crowded, ...counts.chunks.filter((count) => (verdicts.get(count)?.work ?? 'due') === 'due')])
      this.#readIndexes(counts, requested)
    }
    this.#publish(this.#scanDue(verdicts, requested), startedMs)
  }

  /** Covers the chunks that the counts cannot judge. */
  #readIndexes({ chunks, replicas }: PlacementCounts, requested: ReadonlySet<DiskNumber>): void {
    const { repair } = this.#parts
    repair.judgeQueued()
    const short = chunks.filter(({ use, copies, disks }) => use !== 'member' && disks.length < copies)
    if (short.reduce((sum, { count }) => sum + count, 0) > indexedMax || repair.queue.fill > 0.5)
      this.#scan(short, true)
    else if (short.length > 0) this.#reads.underReplicated()
    if (chunks.some(({ use }) => use === 'member')) {
      repair.members.exist = true
      this.#reads.irregularStripes()
    }
    this.#reads.known()
    for (const { disk, state } of replicas) {
      if (state === 'corrupt') this.#reads.corrupt()
      else if (state === 'copying' && requested.has(disk)) this.#reads.pending(state, disk)
      else if (state === 'deleting' && requested.has(disk)) this.#deletions.pending(state, disk)
    }
  }

  /** Returns the groups whose chunks may be missing from the queue. */
  #scanDue(
    verdicts: ReadonlyMap<ChunkCount, Verdict>,
    requested: ReadonlySet<DiskNumber>,
  ): UnlistedGroup<ChunkFacts>[] {
    const later = new Set<string>()
    const urgent: ChunkCount[] = []
    const others: ChunkCount[] = []
    for (const [count, { work, groups }] of verdicts) {
      const group = groups?.[0]
      if (work === 'later') later.add(kindOfCount(count))
      if (work !== 'due') continue
      // A member depends on other disks, and a lost chunk on those of its replicas that are pending deletion.
      const dependsOnOthers = count.use === 'member' || group === undefined
      const isConcerned = dependsOnOthers ? requested.size > 0 : count.disks.some((disk) => requested.has(disk))
      if (isConcerned || this.#later.has(kindOfCount(count)))
        (group?.class === 'misplaced' || count.use === 'kept' ? others : urgent).push(count)
    }
    this.#later = later
    this.#scan(urgent, true)
    this.#scan(others, false)
    const isScanning = this.#parts.scan.hasWork
    const shown = [...verdicts.values()].filter(({ work, groups }) => groups && (work === 'later' || isScanning))
    if (shown.some(({ work }) => work === 'due')) this.#alarm.setEarlier(this.#context.nowMs() + this.#restMs)
    return shown.flatMap(({ groups }) => groups ?? [])
  }

  /** Scans one disk of each count: that which most of them share, unless its scan would wait for a report. */
  #scan(counts: readonly ChunkCount[], urgent: boolean): void {
    const { topology, scan } = this.#parts
    const shares = new Map<DiskNumber, number>()
    for (const disk of counts.flatMap(({ disks }) => disks)) {
      if (topology.disks.get(disk)?.check?.holdsRepair !== true) shares.set(disk, (shares.get(disk) ?? 0) + 1)
    }
    for (const count of counts) {
      const [disk = allDisks] = count.disks.toSorted((a, b) => (shares.get(b) ?? 0) - (shares.get(a) ?? 0))
      scan.add(disk, urgent, count)
    }
  }

  #publish(groups: readonly UnlistedGroup<ChunkFacts>[], judgedMs: number): void {
    const { repair } = this.#parts
    const { queue } = repair
    queue.unlisted.replace([])
    const queued = groups.length === 0 ? [] : queuedIn(queue)
    queue.unlisted.replace(groups)
    for (const one of queued) queue.unlisted.subtract(countedKindOf(one.facts), one.class, one.size)
    for (const { readyMs } of groups) if (readyMs > judgedMs) this.#alarm.setEarlier(readyMs)
    repair.schedule()
  }
}
