/**
 * Moves the live chunks out of one extent. Memory: one scan buffer, one arena slot and a batch of small chunks.
 *
 * Invariants (docs/RULES.md, rule 5):
 * - A move is a `put` record that frees the old location. It is appended under the id's lock after a fresh lookup, so
 *   an earlier delete, replacement or quarantine wins.
 * - Bytes are verified first. Corrupt ones are quarantined in place, and quarantined bytes are never moved.
 * - A chunk with a damaged index record is restored from the log.
 * - An extent with more accounted live bytes than the index knows of is kept.
 * - Tombstones for data in other extents are rewritten (core/chunk/tombstones.ts).
 */

import { type ChunkRecord, freedBy } from '../../../core/chunk/index-record.ts'
import { alignUp, firstGroupOffset, sectorBytes } from '../../../core/chunk/position.ts'
import {
  type Freed,
  type Location,
  type LogRecord,
  type PutRecord,
  repeatQuarantine,
  type QuarantineLogRecord,
} from '../../../core/chunk/record.ts'
import { isIntact } from '../../../core/chunk/sums.ts'
import { tombstoneKey, shadowsOf, RewrittenTombstones } from '../../../core/chunk/tombstones.ts'
import { isStoreError } from '../../../model/errors.ts'
import type { ChunkId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import type { LogCopy } from '../scrub/damaged-records.ts'
import { type Content, ExtentScanner, scanBufferBytes } from '../log/extent-walk.ts'
import type { HeldExtent } from '../log/extent-table.ts'
import type { OpenDisk } from '../parts.ts'
import type { Replicas } from '../replicas.ts'
import { findingOf, readPayload } from '../scrub/verify.ts'

/** Small chunks appended at once. */
const batchBytes = 512 * 1024
const batchRecords = 1024
/** Page size of the index search for chunks that the scan missed. */
const pageRecords = 256
/** Approximate cost of reading one index record. */
const recordBytes = 256

export interface MoverParts extends OpenDisk {
  readonly replicas: Replicas
}

/** The compactor's hooks for pacing, cancellation and progress. */
export interface MoverPass {
  readonly signal: AbortSignal
  over(): boolean
  /** Waits for the rate limit. False if compaction has stopped. */
  allow(bytes: number): Promise<boolean>
  moved(bytes: number): void
  /** Reports a non-fatal error. */
  failed(error: unknown): void
}

export class Mover {
  readonly #disk: MoverParts
  readonly #pass: MoverPass
  readonly #again = new RewrittenTombstones()
  #buffer: Uint8Array | undefined

  constructor(disk: MoverParts, pass: MoverPass) {
    this.#disk = disk
    this.#pass = pass
  }

  /** Moves the chunks that a scan finds, and rewrites needed tombstones. False if stopped early. */
  async walk(held: HeldExtent): Promise<boolean> {
    this.#buffer ??= this.#disk.deps.extents.arena(scanBufferBytes)
    const walk = new ExtentScanner(held, this.#disk.sum, this.#buffer, 'direct')
    let batch: Content[] = []
    let bytes = 0
    const flush = async (): Promise<void> => {
      const items = batch
      batch = []
      bytes = 0
      await this.#all(items.map((content) => this.#moveSmall(content, held)))
    }
    try {
      for await (const group of walk.groups(firstGroupOffset, held.file.size - sectorBytes)) {
        if (!(await this.#pass.allow(sectorBytes))) return false
        for (const content of (await walk.contents(group)).contents) {
          const { record, location, inline } = content
          if (record.kind === 'put' && inline === undefined) await this.#moveLarge(record, location, held)
          else {
            batch.push({ location, inline, record: keptOf(record) })
            bytes += inline?.length ?? 0
          }
          if (bytes < batchBytes && batch.length < batchRecords) continue
          if (!(await this.#pass.allow(bytes))) return false
          await flush()
        }
      }
      if (!(await this.#pass.allow(bytes))) return false
    } catch (error) {
      // Records behind an unreadable header are found later through the index.
      if (isStoreError(error) && error.code !== 'IO') throw error
      this.#pass.failed(error)
    }
    await flush()
    return !this.#pass.over()
  }

  /** Waits for all work, even after a failure, so that none runs unattended. */
  async #all(work: readonly Promise<unknown>[]): Promise<void> {
    for (const end of await Promise.allSettled(work)) if (end.status === 'rejected') throw end.reason
  }

  #inUse(extent: number): boolean {
    return this.#disk.parts.table.has(extent)
  }

  /** The chunk's record if the index has it at this location; `damaged` if the record is corrupt. */
  async #current(id: ChunkId, { extent, payload }: Location): Promise<ChunkRecord | 'damaged' | undefined> {
    const known = await this.#disk.parts.index.get(id)
    if (known.kind === 'damaged') return 'damaged'
    if (known.kind === 'none') return undefined
    const { location } = known.record
    return location.extent === extent && location.payload === payload ? known.record : undefined
  }

  /** Moves a small chunk or rewrites a tombstone, under the id's lock. */
  async #moveSmall({ record, location, inline }: Content, held: HeldExtent): Promise<void> {
    if (record.kind === 'quarantine') return this.#repeatQuarantine(record, location.extent)
    const { id } = record
    const shadows = shadowsOf(record.frees, location.extent, (extent) => this.#inUse(extent))
    if (inline === undefined && shadows.length === 0) return
    let corrupt: ChunkRecord | 'damaged' | undefined
    await this.#disk.locks.run([id], async () => {
      const current = inline === undefined ? undefined : await this.#current(id, location)
      if (current === undefined || inline === undefined) return this.#repeatDelete(id, shadows, location.extent)
      if (current === 'damaged') {
        corrupt = current
        return
      }
      if (!isIntact(this.#disk.sum, inline, current)) {
        corrupt = current
        return
      }
      await this.#append(id, current, shadows, { inline })
    })
    if (corrupt === undefined) return
    if (corrupt === 'damaged') {
      if (record.kind === 'put') await this.#restore({ put: record, location, inline, shadows }, held)
      return
    }
    const finding = 'its bytes in the log do not match their checksum'
    const { replicas } = this.#disk
    if (!(await replicas.healLog(id, corrupt, finding))) await replicas.handleCorrupt(id, corrupt, finding)
  }

  /** Rewrites a quarantine record while its bytes are kept in another extent. */
  #repeatQuarantine(record: QuarantineLogRecord, from: number): Promise<void> {
    const { id, location } = record
    return this.#disk.locks.run([id], async () => {
      const { index, log } = this.#disk.parts
      const { extent, payload } = location
      const note = tombstoneKey('quarantine', id, location)
      if (extent === from || !this.#inUse(extent) || this.#isElsewhere(note, from)) return
      if (!(await index.isQuarantined(id, extent, payload))) return
      this.#again.add(note, (await log.append({ record: repeatQuarantine(record), move: true })).extent)
    })
  }

  /** True if the tombstone was already rewritten into an extent other than `from`. */
  #isElsewhere(note: string, from: number): boolean {
    const extent = this.#again.extentOf(note)
    return extent !== undefined && extent !== from && this.#inUse(extent)
  }

  /** Rewrites a delete, under the id's lock. Skipped if the chunk exists again: it then shadows older copies itself. */
  async #repeatDelete(id: ChunkId, shadows: readonly Freed[], from: number): Promise<void> {
    const { index, log } = this.#disk.parts
    const frees = shadows.filter((place) => !this.#isElsewhere(tombstoneKey('delete', id, place), from))
    if (frees.length === 0 || (await index.has(id)) || (await index.quarantinesOf(id)).length > 0) return
    const { extent } = await log.append({ record: { kind: 'delete', id, frees }, move: true })
    for (const place of frees) this.#again.add(tombstoneKey('delete', id, place), extent)
  }

  /** Under the id's lock, which was held since `current` was looked up. */
  async #append(
    id: ChunkId,
    current: ChunkRecord,
    shadows: readonly Freed[],
    content: { inline?: Uint8Array; payload?: Uint8Array },
  ): Promise<void> {
    const { length, lease, root, blockSums, location } = current
    const frees = [freedBy(location, true), ...shadows]
    await this.#disk.parts.log.append({
      record: { kind: 'put', id, length, lease, root, blockSums, frees },
      ...content,
      move: true,
    })
    this.#pass.moved(location.span)
  }

  /** Restores a chunk with a damaged index record from its log record. */
  async #restore(copy: LogCopy, held: HeldExtent): Promise<void> {
    const { damaged } = this.#disk.replicas
    if (await damaged.restore(copy, held)) this.#pass.moved(copy.location.span)
    else await damaged.note(copy.put.id)
  }

  async #moveLarge(put: PutRecord, place: Location, held: HeldExtent): Promise<void> {
    const { locks, arena, sum, replicas } = this.#disk
    const { id } = put
    const shadows = shadowsOf(put.frees, place.extent, (extent) => this.#inUse(extent))
    const seen = await this.#current(id, place)
    if (seen === undefined) {
      if (shadows.length > 0) await locks.run([id], () => this.#repeatDelete(id, shadows, place.extent))
      return
    }
    if (!(await this.#pass.allow(2 * place.span))) return
    if (seen === 'damaged') return this.#restore({ put, location: place, inline: undefined, shadows }, held)
    const slot = await arena.take(sectorBytes + alignUp(seen.length), this.#pass.signal)
    try {
      const finding = await findingOf(readPayload(sum, seen, seen.location, held, slot.bytes))
      if (finding !== undefined) {
        await replicas.handleCorrupt(id, seen, finding)
        return
      }
      await locks.run([id], async () => {
        const current = await this.#current(id, place)
        if (current !== undefined && current !== 'damaged')
          await this.#append(id, current, shadows, { payload: slot.bytes })
      })
    } finally {
      slot.release()
    }
  }

  /**
   * Searches the index for live chunks that the scan missed. If live bytes remain unexplained, an index record has
   * vanished, or was damaged when its chunk was deleted. Only the log can tell which, so the extent is kept until the
   * index is rebuilt.
   */
  async search(held: HeldExtent): Promise<void> {
    const { index, ledger, checkpointer } = this.#disk.parts
    const extent = held.sequence
    const unmet = (): boolean => !this.#pass.over() && ledger.liveBytes(extent) > ledger.pinnedBytes(extent)
    let unknown = false
    for (let from = 0; ;) {
      if (!(await this.#pass.allow(pageRecords * recordBytes))) return
      const page = await index.records(from, pageRecords)
      for (const { id, record } of page) {
        if (this.#pass.over()) return
        if (record === undefined) unknown = true
        else if (record.location.extent === extent) await this.#rescue(id, record, held)
      }
      const last = page.at(-1)
      if (last === undefined || page.length < pageRecords) break
      from = last.id + 1
    }
    // A chunk whose index record is damaged could be in it, unseen.
    if (unknown || !unmet()) return
    // Accounting lags the index briefly, so wait for a checkpoint before concluding.
    if ((await checkpointer.covered(this.#pass.signal)) && unmet()) await this.#disk.replicas.damaged.incomplete(extent)
  }

  /** Moves a chunk whose log header is damaged if its bytes verify, and otherwise quarantines it. */
  async #rescue(id: ChunkId, record: ChunkRecord, held: HeldExtent): Promise<void> {
    const { length, lease, root, blockSums } = record
    const put: PutRecord = { kind: 'put', id, length, lease, root, blockSums, frees: [] }
    if (length > limits.inlineBytesMax) return this.#moveLarge(put, record.location, held)
    const inline = new Uint8Array(record.length)
    await held.file.read(inline, record.location.payload).catch(() => 0)
    await this.#moveSmall({ record: put, location: record.location, inline }, held)
  }
}

/** Copies the fields that are views on the scan buffer. */
function keptOf(record: LogRecord): LogRecord {
  return record.kind === 'put' ? { ...record, root: record.root.slice(), blockSums: record.blockSums.slice() } : record
}
