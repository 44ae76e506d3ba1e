/**
 * Walks the chunks of disks: when a disk went (what is short now?), when it came back (what is whole or surplus now?),
 * and once over every disk when a leadership starts (what is misplaced, what is still to be deleted?).
 *
 * One page at a time, urgent disks first. Each read waits until what was applied is in the store, so pages of an urgent disk grow:
 * the first ones are there at once, and a million chunks do not wait for two thousand syncs. They are looked at as they are read, in
 * slices between which everything else runs: a page that is kept whole grows old, and the collector stops everything for it.
 * What is not urgent takes a share of the time only, so that clients hardly notice
 * a new leader that walks over millions of chunks. While the repair queue has overflowed, a disk is walked again after the queue
 * has emptied by half.
 */

import type { DiskChunkRecord } from '../../../core/meta/schema/records.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { Reading } from '../runtime/stale-read-tracker.ts'
import { Alarm, Pump, type Term } from '../runtime/leader-context.ts'

export interface DiskScanParts {
  /** A page is about to be read; says which chunks change while it is. */
  reading(): Reading
  /** One entry of the walk. `overtaken`: the chunk changed while it was read. */
  look(disk: DiskNumber, chunk: ChunkId, record: DiskChunkRecord, overtaken: boolean): void
  /** After each slice of a page. */
  looked(): void
  /** True when entries were given up for lack of room since the last call. */
  overflowed(): boolean
  /** True when there is room to walk again what overflowed. */
  room(): boolean
}

const pageEntries = 512
const pageEntriesMax = 8192
/** Looked at without a pause, at most. The time ends a slice while the code is not compiled yet, or the machine is busy. */
const sliceEntries = 1024
const sliceMs = 2
/** Entries between two looks at the clock. */
const stepEntries = 32
const roomRetryMs = 1000
/** Pause after a page of a calm walk, in times of what the page took. */
const calmPauses = 3

export class DiskScan {
  readonly #term: Term
  readonly #parts: DiskScanParts
  readonly #urgent = new Set<DiskNumber>()
  readonly #calm = new Set<DiskNumber>()
  readonly #again = new Set<DiskNumber>()
  readonly #pump: Pump
  readonly #alarm: Alarm
  #done = false
  #walking = false

  constructor(term: Term, parts: DiskScanParts) {
    this.#term = term
    this.#parts = parts
    this.#pump = new Pump(term, 'walk the chunks of a disk', () => this.#pass())
    this.#alarm = new Alarm(term, () => this.#retry())
  }

  /** True once every disk that was asked for has been walked. */
  get complete(): boolean {
    return this.#done && !this.#walking && this.#urgent.size + this.#calm.size + this.#again.size === 0
  }

  add(disk: DiskNumber, urgent: boolean): void {
    if (urgent) {
      this.#calm.delete(disk)
      this.#urgent.add(disk)
    } else if (!this.#urgent.has(disk)) this.#calm.add(disk)
    this.#pump.kick()
  }

  /**
   * A chunk that was found on these disks, by whichever walk, was given up for lack of room: one of them is walked again when there is
   * some, best one that is `preferred`.
   */
  leftOut(disks: readonly DiskNumber[], preferred: (disk: DiskNumber) => boolean): void {
    if (disks.some((disk) => this.#again.has(disk))) return
    const disk = disks.find(preferred) ?? disks[0]
    if (disk === undefined) return
    this.#again.add(disk)
    this.#alarm.setEarlier(this.#term.nowMs() + roomRetryMs)
  }

  async #pass(): Promise<void> {
    for (;;) {
      await this.#walkUrgent()
      const disk = this.#calm.values().next().value
      if (disk === undefined) break
      this.#calm.delete(disk)
      await this.#walk(disk, false).catch((error: unknown) => this.#keep(this.#calm, disk, error))
    }
    this.#walking = false
    this.#done = true
    if (this.#again.size > 0) this.#alarm.setEarlier(this.#term.nowMs() + roomRetryMs)
  }

  async #walkUrgent(): Promise<void> {
    for (const disk of this.#urgent) {
      this.#urgent.delete(disk)
      await this.#walk(disk, true).catch((error: unknown) => this.#keep(this.#urgent, disk, error))
    }
  }

  /** A walk failed: it is made again when the pump tries again. */
  #keep(list: Set<DiskNumber>, disk: DiskNumber, error: unknown): never {
    list.add(disk)
    throw error
  }

  async #walk(disk: DiskNumber, urgent: boolean): Promise<void> {
    let from = 0
    let limit = pageEntries
    for (;;) {
      this.#walking = true
      const startedMs = this.#term.nowMs()
      const next = await this.#page(disk, from, limit)
      if (next === undefined) break
      from = next
      if (urgent) {
        limit = Math.min(2 * limit, pageEntriesMax)
        continue
      }
      const tookMs = this.#term.nowMs() - startedMs
      if (tookMs > 0) await this.#term.sleep(tookMs * calmPauses)
      await this.#walkUrgent()
    }
    if (this.#parts.overflowed()) this.#again.add(disk)
  }

  /** Answers where the next page begins; undefined when this was the last. */
  async #page(disk: DiskNumber, from: ChunkId, limit: number): Promise<ChunkId | undefined> {
    const reading = this.#parts.reading()
    let last = from
    let seen = 0
    let untilMs = this.#term.nowMs() + sliceMs
    try {
      for await (const { chunk, record } of this.#term.queries.walkDisk(disk, from, limit)) {
        if (seen > 0 && seen % stepEntries === 0 && (seen % sliceEntries === 0 || this.#term.nowMs() >= untilMs)) {
          this.#parts.looked()
          await this.#term.sleep(0)
          untilMs = this.#term.nowMs() + sliceMs
        }
        this.#parts.look(disk, chunk, record, reading.overtaken(chunk))
        last = chunk
        seen++
      }
      if (seen > 0) this.#parts.looked()
      return seen < limit ? undefined : last + 1
    } finally {
      reading.end()
    }
  }

  #retry(): void {
    if (!this.#parts.room()) {
      this.#alarm.setEarlier(this.#term.nowMs() + roomRetryMs)
      return
    }
    for (const disk of this.#again) this.#calm.add(disk)
    this.#again.clear()
    this.#pump.kick()
  }
}
