/**
 * Scans the chunks of a disk, or those of an id range, when ../summaries/survey.ts asks for it. This finds
 * under-replicated, surplus and misplaced chunks, and pending deletions.
 *
 * Urgent disks go first. Each page read waits for a store sync, so urgent scans use growing pages: a million chunks
 * would otherwise need two thousand syncs. Pages are streamed in slices, because a retained page would be promoted and
 * cause GC pauses. Background scans use only a share of the time, to keep client latency low.
 * A scan that is requested again while it runs goes on, and then repeats only the part that it had read before.
 * A long scan is postponed while repair waits for the disk's report, which the scan would slow and which outdates it.
 * Long scans of most disks become one scan of the chunk records, which reads a chunk once and not for each replica.
 * After a repair queue overflow, the disk is scanned again once the queue is half empty. That rescan stops when the
 * queue is full of the most urgent work, and the next one resumes there, so all rescans together take linear time.
 */

import type { DiskChunkRecord } from '../../../core/meta/schema/records.ts'
import { moreUrgent } from '../../../core/repair/class.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { RepairClass } from '../../../model/states.ts'
import { allDisks } from '../../state/queries.ts'
import type { TrackedRead } from '../runtime/stale-read-tracker.ts'
import { Alarm, Worker, type LeaderContext } from '../runtime/leader-context.ts'

export interface DiskScanParts {
  /** Starts tracking the chunks that change while a page is read. */
  reading(): TrackedRead
  /** Handles one entry. `isStale`: the chunk changed during the read. `isRoutine`: neither urgent nor a rescan. */
  visit(disk: DiskNumber, chunk: ChunkId, record: DiskChunkRecord, isStale: boolean, isRoutine: boolean): void
  /** After each slice of a page. */
  sliceDone(): void
  /** The most urgent class that the queue has dropped since the last call. */
  overflowed(): RepairClass | undefined
  /** True if the queue has no room for this class, and nothing that the class would evict. */
  isFullFor(need: RepairClass): boolean
  /** True when the queue has space for a rescan. */
  room(): boolean
  disks(): DiskNumber[]
  /** True while the repair of the disk's replicas, even of last ones, waits for its report. */
  isReporting(disk: DiskNumber): boolean
}

interface IdRange {
  readonly first: ChunkId
  readonly last: ChunkId
}

function hullOf(a: IdRange, b: IdRange): IdRange {
  return { first: Math.min(a.first, b.first), last: Math.max(a.last, b.last) }
}

const noIds: IdRange = { first: Number.MAX_SAFE_INTEGER, last: 0 }
const allIds: IdRange = { first: 0, last: Number.POSITIVE_INFINITY }
const pageEntries = 512
const pageEntriesMax = 8192
/** Limits of one slice. The time limit applies before JIT warm-up and on a busy machine. */
const sliceEntries = 1024
const sliceMs = 2
/** Entries between two clock reads. */
const stepEntries = 32
/** A chunk record costs about as much to read as the entries of two disks. */
const mergedMin = 3
const retryMs = 1000
/** A background scan pauses after each page for this multiple of the page's duration. */
const backgroundPauses = 3

export class DiskScan {
  readonly #context: LeaderContext
  readonly #parts: DiskScanParts
  readonly #urgent = new Set<DiskNumber>()
  readonly #background = new Set<DiskNumber>()
  readonly #again = new Set<DiskNumber>()
  /** Background scans that make up for an overflow. */
  readonly #rescans = new Set<DiskNumber>()
  readonly #postponed = new Set<DiskNumber>()
  /** Disks whose next scan must be complete, because it has another cause than an overflow. */
  readonly #requested = new Set<DiskNumber>()
  /** Covers all requests since the scans were last idle. The range of `allDisks` covers those of every disk. */
  readonly #ranges = new Map<DiskNumber, IdRange>()
  /** Where a rescan has stopped. */
  readonly #cursors = new Map<DiskNumber, ChunkId>()
  /** The most urgent dropped class of `#again`, and that of `#rescans`. */
  #againNeed: RepairClass | undefined
  #rescanNeed: RepairClass | undefined
  readonly #worker: Worker
  readonly #alarm: Alarm
  /** The scan of all disks starts again after a wait, so it waits only once. A flapping node would otherwise starve it. */
  #hasAllWaited = false
  #done = false
  /** How often no requested scan was left, apart from those for an overflow. */
  #rounds = 0
  #scanning = false
  #fullScan: 'due' | 'running' | 'done' = 'due'

  constructor(context: LeaderContext, parts: DiskScanParts) {
    this.#context = context
    this.#parts = parts
    this.#worker = new Worker(context, 'scan the chunks of a disk', () => this.#pass())
    this.#alarm = new Alarm(context, () => this.#retry())
  }

  /** True once all requested scans have finished. */
  get complete(): boolean {
    return this.#done && !this.hasWork
  }

  get hasWork(): boolean {
    return !this.isIdle || this.#again.size > 0
  }

  /** True while no scan runs or is requested, apart from those that wait for room in the queue. */
  get isIdle(): boolean {
    return !this.#scanning && this.#urgent.size + this.#background.size + this.#postponed.size === 0
  }

  /** True once the latest scan of all disks has finished. */
  get sawAll(): boolean {
    return this.#fullScan === 'done'
  }

  /** Returns a test for whether the scans requested so far have finished. */
  watch(): () => boolean {
    const rounds = this.#rounds
    this.#worker.kick()
    return () => this.#rounds > rounds
  }

  addAll(disks: Iterable<DiskNumber>, isUrgent: (disk: DiskNumber) => boolean = () => false): void {
    this.#fullScan = 'running'
    for (const disk of disks) this.add(disk, isUrgent(disk))
  }

  add(disk: DiskNumber, urgent: boolean, range: IdRange = allIds): void {
    this.#widen(disk, range)
    this.#request(disk, urgent)
  }

  /** Only these ranges still have work, so the scans that were requested so far skip the ids before and after them. */
  limitTo(ranges: readonly IdRange[]): void {
    const needed = ranges.reduce(hullOf, noIds)
    for (const [disk, range] of this.#ranges) {
      const [first, last] = [Math.max(range.first, needed.first), Math.min(range.last, needed.last)]
      this.#ranges.set(disk, first <= last ? { first, last } : noIds)
    }
  }

  #widen(disk: DiskNumber, range: IdRange): void {
    for (const one of [disk, allDisks]) this.#ranges.set(one, hullOf(this.#ranges.get(one) ?? noIds, range))
  }

  #request(disk: DiskNumber, urgent: boolean): void {
    this.#requested.add(disk)
    if (urgent) {
      this.#background.delete(disk)
      this.#postponed.delete(disk)
      this.#urgent.add(disk)
    } else if (!this.#urgent.has(disk) && !this.#postponed.has(disk)) this.#background.add(disk)
    this.#worker.kick()
  }

  /** A chunk on these disks did not fit the queue. Schedules a rescan of one of them, a `preferred` one if possible. */
  leftOut(disks: readonly DiskNumber[], preferred: (disk: DiskNumber) => boolean): void {
    if (disks.some((disk) => this.#again.has(disk))) return
    const disk = disks.find(preferred) ?? disks[0]
    if (disk === undefined) return
    this.#again.add(disk)
    this.#alarm.setEarlier(this.#context.nowMs() + retryMs)
  }

  /** Chunks outside the queue may have become more urgent. A rescan could stop before them, so scan their disks in full. */
  reconsiderLeftOut(): void {
    for (const disk of [...this.#again, ...this.#rescans]) this.add(disk, false)
  }

  async #pass(): Promise<void> {
    for (;;) {
      await this.#scanUrgent()
      const disk = this.#background.values().next().value
      if (disk === undefined) break
      this.#background.delete(disk)
      await this.#scan(disk, false).catch((error: unknown) => this.#keep(this.#background, disk, error))
    }
    this.#scanning = false
    this.#done = true
    if (this.#postponed.size === 0) this.#rounds++
    if (this.isIdle) this.#ranges.clear()
    if (this.#fullScan === 'running' && this.#postponed.size === 0) this.#fullScan = 'done'
    if (this.#again.size > 0) this.#alarm.setEarlier(this.#context.nowMs() + retryMs)
  }

  /** Returns the disks that it scanned. */
  async #scanUrgent(): Promise<Set<DiskNumber>> {
    const scanned = new Set<DiskNumber>()
    for (const disk of this.#urgent) {
      this.#urgent.delete(disk)
      await this.#scan(disk, true).catch((error: unknown) => this.#keep(this.#urgent, disk, error))
      scanned.add(disk)
    }
    return scanned
  }

  /** Requeues a failed scan for the worker's retry. */
  #keep(list: Set<DiskNumber>, disk: DiskNumber, error: unknown): never {
    list.add(disk)
    throw error
  }

  async #scan(disk: DiskNumber, urgent: boolean): Promise<void> {
    let from = this.#cursors.get(disk) ?? 0
    this.#cursors.delete(disk)
    let limit = pageEntries
    /** The entries below this id were not read since the latest request. */
    let repeatBelow = from
    let isRepeating = false
    const isRoutine = !urgent && !this.#rescans.has(disk)
    for (;;) {
      this.#scanning = true
      if (!isRepeating && this.#takeRequest(disk, urgent, isRoutine)) repeatBelow = from
      const startedMs = this.#context.nowMs()
      this.#worker.progressed()
      const next = await this.#page(disk, from, limit, isRoutine)
      if (isRepeating ? next === undefined || next >= repeatBelow : next === undefined && repeatBelow === 0) break
      if (this.#mustWait(disk, urgent || this.#hasAllWaited)) return this.#postpone(disk)
      if (this.#mayMerge(disk, urgent)) return this.#merge(urgent)
      isRepeating ||= next === undefined
      from = next ?? 0
      if (urgent) {
        limit = Math.min(2 * limit, pageEntriesMax)
        continue
      }
      if (!isRoutine && this.#maySuspend(disk)) return this.#suspend(disk, from)
      const tookMs = this.#context.nowMs() - startedMs
      if (tookMs > 0) await this.#context.sleep(tookMs * backgroundPauses)
      // An urgent scan of this disk replaces this one.
      if ((await this.#scanUrgent()).has(disk)) return
    }
    if (disk === allDisks) this.#hasAllWaited = false
    if (!isRoutine && !this.#background.has(disk)) this.#rescans.delete(disk)
    if (!this.#background.has(disk) && !this.#urgent.has(disk)) this.#requested.delete(disk)
    this.#rescanAfterOverflow(disk)
  }

  #rescanAfterOverflow(disk: DiskNumber): void {
    const need = this.#parts.overflowed()
    if (need !== undefined) this.#again.add(disk)
    this.#againNeed = moreUrgent(this.#againNeed, need)
  }

  #maySuspend(disk: DiskNumber): boolean {
    this.#rescanAfterOverflow(disk)
    const need = moreUrgent(this.#rescanNeed, this.#againNeed)
    return !this.#requested.has(disk) && need !== undefined && this.#parts.isFullFor(need)
  }

  #suspend(disk: DiskNumber, from: ChunkId): void {
    this.#cursors.set(disk, from)
    this.#background.delete(disk)
    this.#rescans.delete(disk)
    this.#again.add(disk)
    this.#againNeed = moreUrgent(this.#againNeed, this.#rescanNeed)
  }

  /** An urgent scan of all disks never waits, because it may stand for a dead one. */
  #mustWait(disk: DiskNumber, urgent = false): boolean {
    if (disk !== allDisks) return this.#parts.isReporting(disk)
    return !urgent && this.#parts.disks().some((one) => this.#parts.isReporting(one))
  }

  #mayMerge(disk: DiskNumber, urgent: boolean): boolean {
    const { size } = urgent ? this.#urgent : this.#background
    if (disk === allDisks || size < mergedMin - 1 || this.#rescans.size > 0) return false
    return size + 1 > this.#parts.disks().length / 2 && !this.#mustWait(allDisks)
  }

  #merge(urgent: boolean): void {
    if (urgent) this.#urgent.clear()
    this.#background.clear()
    this.#request(allDisks, urgent)
  }

  #postpone(disk: DiskNumber): void {
    this.#hasAllWaited ||= disk === allDisks
    this.#background.delete(disk)
    if (!this.#urgent.has(disk)) this.#postponed.add(disk)
    this.#alarm.setEarlier(this.#context.nowMs() + retryMs)
  }

  /** Removes a waiting request for the disk, if a running scan of this kind can serve it. */
  #takeRequest(disk: DiskNumber, urgent: boolean, isRoutine: boolean): boolean {
    if (urgent && this.#urgent.delete(disk)) return true
    if (disk === allDisks && this.#background.size > 0 && this.#rescans.size === 0) {
      this.#background.clear()
      return true
    }
    return !(isRoutine && this.#rescans.has(disk)) && this.#background.delete(disk)
  }

  /** Returns the start of the next page, or undefined after the last. */
  async #page(disk: DiskNumber, from: ChunkId, limit: number, isRoutine: boolean): Promise<ChunkId | undefined> {
    const reading = this.#parts.reading()
    const range = this.#ranges.get(disk) ?? allIds
    let last = from
    let seen = 0
    let untilMs = this.#context.nowMs() + sliceMs
    try {
      for await (const { chunk, record } of this.#context.queries.scanDisk(disk, Math.max(from, range.first), limit)) {
        if (chunk > range.last) break
        if (seen > 0 && seen % stepEntries === 0 && (seen % sliceEntries === 0 || this.#context.nowMs() >= untilMs)) {
          this.#parts.sliceDone()
          await this.#context.sleep(0)
          untilMs = this.#context.nowMs() + sliceMs
        }
        this.#parts.visit(disk, chunk, record, reading.isStale(chunk), isRoutine)
        last = chunk
        seen++
      }
      if (seen > 0) this.#parts.sliceDone()
      return seen < limit ? undefined : last + 1
    } finally {
      reading.end()
    }
  }

  #retry(): void {
    for (const disk of this.#postponed) {
      if (this.#mustWait(disk)) this.#postpone(disk)
      else {
        this.#postponed.delete(disk)
        this.#request(disk, disk !== allDisks)
      }
    }
    if (this.#again.size === 0) return
    if (!this.#parts.room()) {
      this.#alarm.setEarlier(this.#context.nowMs() + retryMs)
      return
    }
    this.#rescanNeed = moreUrgent(this.#againNeed, this.#rescans.size > 0 ? this.#rescanNeed : undefined)
    this.#againNeed = undefined
    for (const disk of this.#again) {
      this.#widen(disk, allIds)
      this.#background.add(disk)
      this.#rescans.add(disk)
    }
    this.#again.clear()
    this.#worker.kick()
  }
}
