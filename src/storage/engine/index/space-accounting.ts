/**
 * A disk's space accounting: the chunk count and each extent's live bytes, as of the last indexed record.
 *
 * The figures follow from log records alone, so replay from a checkpoint reproduces them whatever the index kept. If
 * the log is damaged, they are recounted from the index. Compaction's inputs (ranking, quarantined bytes, tombstones)
 * are updated here but not saved.
 * Invariants: a checkpoint's figures match its position exactly. An extent has a figure, even 0, until it is recycled.
 */

import type { ExtentRanking } from '../../../core/chunk/compaction.ts'
import {
  isRepeatedQuarantine,
  type Location,
  type LogRecord,
  type QuarantineLogRecord,
} from '../../../core/chunk/record.ts'
import { Tombstones } from '../../../core/chunk/tombstones.ts'
import type { DigestStore } from '../digests/digest-store.ts'

/** Totals counted from the index. */
export interface Recount {
  readonly chunks: number
  /** Live bytes by extent, including quarantined ones. */
  readonly live: ReadonlyMap<number, number>
  /** False if a record was corrupt, so that its location is unknown. */
  readonly exact: boolean
}

export class SpaceAccounting {
  readonly ranking: ExtentRanking
  readonly tombstones = new Tombstones()
  readonly #live = new Map<number, number>()
  readonly #pinned = new Map<number, number>()
  readonly #dirty = new Set<number>()
  readonly #digests: DigestStore | undefined
  #chunks: number
  #total = 0
  #listener: (() => void) | undefined

  constructor(chunks: number, live: ReadonlyMap<number, number>, ranking: ExtentRanking, digests?: DigestStore) {
    this.#digests = digests
    this.#chunks = chunks
    this.ranking = ranking
    for (const [extent, bytes] of live) {
      this.#live.set(extent, bytes)
      this.#total += bytes
    }
  }

  /** Chunks that are served. */
  get chunks(): number {
    return Math.max(0, this.#chunks)
  }

  /** The unsaved changes have reached their limit. */
  get needsCheckpoint(): boolean {
    return this.#digests?.needsCheckpoint === true
  }

  get totalLiveBytes(): number {
    return this.#total
  }

  /** Extents that have a figure. */
  extents(): number[] {
    return [...this.#live.keys()]
  }

  liveBytes(extent: number): number {
    return this.#live.get(extent) ?? 0
  }

  /** The quarantined part of the live bytes, which cannot be moved. */
  pinnedBytes(extent: number): number {
    return this.#pinned.get(extent) ?? 0
  }

  /** Quarantined bytes keep an extent in use, even if its live bytes are 0. */
  isEmpty(extent: number): boolean {
    return this.liveBytes(extent) === 0 && this.pinnedBytes(extent) === 0
  }

  /** At the start, when the index is up to date: quarantined bytes by extent. */
  setPinned(pinned: ReadonlyMap<number, number>): void {
    this.#pinned.clear()
    for (const [extent, bytes] of pinned) this.#pinned.set(extent, bytes)
  }

  /** True if the index has records that the log has freed. */
  isBelow({ chunks, live }: Recount): boolean {
    return chunks > this.#chunks || [...live].some(([extent, bytes]) => bytes > this.liveBytes(extent))
  }

  /** At startup, if the log lacks records: takes the figures from the index. */
  recount({ chunks, live, exact }: Recount): void {
    this.#digests?.invalidate()
    this.#chunks = chunks
    for (const extent of new Set([...this.#live.keys(), ...live.keys()])) {
      const counted = live.get(extent) ?? 0
      // A corrupt record may refer to any extent, so no figure is lowered then.
      this.#add(extent, (exact ? counted : Math.max(counted, this.liveBytes(extent))) - this.liveBytes(extent))
    }
  }

  /** The log has left the extent; `end` is where its last group ends, undefined when that is not known. */
  seal(extent: number, size: number, end: number | undefined, holes = 0): void {
    if (!this.#live.has(extent)) this.#add(extent, 0)
    this.ranking.seal(extent, size, end, this.liveBytes(extent), this.pinnedBytes(extent), holes)
    this.ranking.setTombstoneBytes(extent, this.tombstones.tombstoneBytes(extent))
  }

  /** The figure stays until the file is free, because a file without one counts as having reappeared. */
  retired(extent: number): void {
    this.ranking.drop(extent)
    this.tombstones.forget(extent)
  }

  /** The extent's file is free or gone. Returns the extents whose tombstones became obsolete. */
  recycled(extent: number): number[] {
    this.#live.delete(extent)
    this.#dirty.add(extent)
    const changed = this.tombstones.gone(extent, this.#live.size)
    for (const other of changed) this.ranking.setTombstoneBytes(other, this.tombstones.tombstoneBytes(other))
    return changed
  }

  /** Accounts for the record at `location`. Returns the extents that became empty. */
  apply(record: LogRecord, location: Location): number[] {
    this.tombstones.note(location.extent, record, location.span)
    if (record.kind === 'quarantine') {
      if (isRepeatedQuarantine(record)) return []
      this.#chunks--
      this.#digests?.apply(record.id, -1, false)
      this.#pin(record.location.extent, record.location.span)
      return []
    }
    const before = this.#chunks
    if (record.kind === 'put') {
      this.#chunks++
      this.#add(location.extent, location.span)
    }
    const emptied: number[] = []
    for (const freed of record.frees) {
      if (freed.held) this.#chunks--
      // No payload is at offset 0. Such an entry only corrects the accounting and frees no quarantined bytes.
      else if (freed.payload > 0) this.#pin(freed.extent, -freed.span)
      this.#add(freed.extent, -freed.span)
      if (this.isEmpty(freed.extent)) emptied.push(freed.extent)
    }
    this.#digests?.apply(record.id, this.#chunks - before, record.kind === 'put')
    return emptied
  }

  /**
   * In a rebuild: accounts for quarantined bytes that were counted as freed, because the chunk has a newer location.
   */
  keep(record: QuarantineLogRecord, location: Location): void {
    this.tombstones.note(location.extent, record, location.span)
    const { extent, span } = record.location
    this.#add(extent, span)
    this.#pin(extent, span)
  }

  #add(extent: number, bytes: number): void {
    const before = this.liveBytes(extent)
    const live = Math.max(0, before + bytes)
    this.#live.set(extent, live)
    this.#total += live - before
    this.#dirty.add(extent)
    this.ranking.update(extent, live, this.pinnedBytes(extent))
  }

  #pin(extent: number, bytes: number): void {
    const pinned = Math.max(0, this.pinnedBytes(extent) + bytes)
    if (pinned === 0) this.#pinned.delete(extent)
    else this.#pinned.set(extent, pinned)
    this.ranking.update(extent, this.liveBytes(extent), pinned)
  }

  /** `listener` is called after every batch of records. */
  onBatchApplied(listener: () => void): void {
    this.#listener = listener
  }

  batchApplied(): void {
    this.#listener?.()
  }

  /** The live bytes that changed since the last call, in extent order; undefined for a recycled extent. */
  takeDirty(): [number, number | undefined][] {
    const out = [...this.#dirty]
      .sort((a, b) => a - b)
      .map((extent): [number, number | undefined] => [extent, this.#live.get(extent)])
    this.#dirty.clear()
    return out
  }
}
