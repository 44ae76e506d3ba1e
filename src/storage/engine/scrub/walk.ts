/**
 * Scrubs one extent, a window at a time: both header copies, every group, every record and every live block.
 *
 * Log and index are compared both ways. Each log record that is live in the index must match it. Index entries that the
 * scan missed show as fewer bytes seen than accounted. That, or any damage, marks the extent `flawed`, and the caller
 * then verifies its indexed chunks one by one.
 *
 * Chunks moved, replaced or deleted meanwhile are skipped. The extent is held for one step only, so a slow scrub does
 * not delay recycling.
 */

import { decodeExtentHeader } from '../../../core/chunk/extent-header.ts'
import {
  decodeGroupHeader,
  type FoundGroup,
  groupEnd,
  groupHeadBytesMax,
  headBytes,
  locationOf,
  type PlacedFrame,
  readFrames,
} from '../../../core/chunk/group.ts'
import type { ChunkRecord } from '../../../core/chunk/index-record.ts'
import { firstGroupOffset, sectorBytes } from '../../../core/chunk/position.ts'
import type { Location } from '../../../core/chunk/record.ts'
import { firstBadBlock, type Sum } from '../../../core/chunk/sums.ts'
import { ioErrorClass } from '../../../core/health/disk.ts'
import { isStoreError } from '../../../model/errors.ts'
import { type ChunkId, formatChunkId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import type { ChunkIndex, IndexLookup } from '../index/chunk-index.ts'
import type { ExtentTable, HeldExtent } from '../log/extent-table.ts'
import { isUnreadable } from '../recovery/read-errors.ts'
import type { Replicas } from '../replicas.ts'
import { type DirectRead, recordsDiffer, sameContent, type Verifier } from './verify.ts'

/** Index lookups at once. A client's write may have to wait for all of them. */
const lookupsMax = 16

/** A head of one sector, and whole blocks behind it. */
const windowBytes = groupHeadBytesMax + sectorBytes

export interface WalkParts {
  readonly table: ExtentTable
  readonly index: ChunkIndex
  readonly sum: Sum
  readonly verifier: Verifier
  readonly replicas: Pick<Replicas, 'handleCorrupt' | 'damaged' | 'healIndex' | 'healLog' | 'dropCopies'>
  /** True while the index is too large to keep its copies of small chunks. */
  dropsCopies(): boolean
  /** Reports a damaged header copy, or an unreadable index entry. */
  onDamage(extent: number, finding: string): void
}

/** A large chunk that is being checked over several windows. */
interface Large {
  readonly id: ChunkId
  readonly record: ChunkRecord
  readonly end: number
  at: number
}

function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/** Returns `otherwise` if healing finds no space, so that the scan continues. */
function unlessFull(healing: Promise<boolean>, otherwise: boolean): Promise<boolean> {
  return healing.catch((error: unknown) => {
    if (isStoreError(error) && error.code === 'NO_SPACE') return otherwise
    throw error
  })
}

export class ExtentScrub {
  readonly extent: number
  readonly #parts: WalkParts
  readonly #expected: number
  readonly #limit: number
  /** Small chunks of this step that are intact in the log, and whose copies in the index go. */
  readonly #dropped = new Map<ChunkId, ChunkRecord>()
  #at = firstGroupOffset
  #headers = true
  /** Invalid sectors were skipped, and no group has followed yet. */
  #gap = false
  #large: Large | undefined
  #seen = 0
  #flawed = false
  #ended = false

  /** `bound`: for a sealed extent, its accounted live bytes; for the active one, its synced and indexed offset. */
  constructor(parts: WalkParts, extent: number, bound: { expectedBytes: number } | { limit: number }) {
    this.#parts = parts
    this.extent = extent
    this.#expected = 'expectedBytes' in bound ? bound.expectedBytes : Number.POSITIVE_INFINITY
    this.#limit = 'limit' in bound ? bound.limit : Number.POSITIVE_INFINITY
  }

  /** Live bytes seen so far. */
  get seenBytes(): number {
    return this.#seen
  }

  get ended(): boolean {
    return this.#ended
  }

  /** True if the extent's indexed chunks must be verified one by one. `liveBytes` is the figure after the scan. */
  isFlawed(liveBytes: number): boolean {
    return this.#flawed || (this.#limit === Number.POSITIVE_INFINITY && this.#seen < liveBytes)
  }

  /** Checks the next window and returns the bytes read. */
  async step(): Promise<number> {
    let held: HeldExtent | undefined
    try {
      held = await this.#parts.table.hold(this.extent)
    } catch (error) {
      // A resource shortage says nothing about the extent, and is retried.
      if (ioErrorClass(error) === 'other') throw error
      this.#abandon()
    }
    if (held === undefined) {
      // The extent was recycled. Its live chunks are checked at their new locations.
      this.#ended = true
      return 0
    }
    const extent = held
    try {
      const bytes = await this.#parts.verifier.alone((read) => this.#read(extent, read))
      if (this.#dropped.size > 0) await this.#parts.replicas.dropCopies(this.#dropped)
      return bytes
    } finally {
      this.#dropped.clear()
      held.release()
    }
  }

  #abandon(): number {
    this.#flawed = true
    this.#ended = true
    return 0
  }

  async #read(held: HeldExtent, read: DirectRead): Promise<number> {
    let bytes = 0
    if (this.#headers) {
      this.#headers = false
      bytes += await this.#checkHeaders(held, read)
    }
    if (held.header === undefined) return bytes + this.#abandon()
    if (this.#large !== undefined) return bytes + (await this.#checkMore(this.#large, held, read))
    return bytes + (await this.#checkWindow(held, read))
  }

  async #checkHeaders(held: HeldExtent, read: DirectRead): Promise<number> {
    const bad: string[] = []
    for (const [name, offset] of [
      ['first', 0],
      ['last', Math.max(0, held.file.size - sectorBytes)],
    ] as const) {
      const sector = await read(held, offset, sectorBytes).catch(() => undefined)
      const header = sector === undefined ? undefined : decodeExtentHeader(sector, this.#parts.sum)
      if (header?.sequence !== this.extent) bad.push(name)
    }
    if (bad.length > 0) {
      const which = bad.length === 2 ? 'both copies of its header are' : `the ${bad[0]} copy of its header is`
      this.#parts.onDamage(this.extent, `${which} damaged`)
    }
    return 2 * sectorBytes
  }

  async #checkWindow(held: HeldExtent, read: DirectRead): Promise<number> {
    const size = held.header?.size ?? held.file.size
    const wanted = Math.min(windowBytes, Math.min(this.#limit, size - sectorBytes) - this.#at)
    if (wanted < sectorBytes || this.#seen >= this.#expected) {
      // Synced data must end with a group.
      if (this.#gap && this.#at >= this.#limit) this.#flawed = true
      this.#ended = true
      return 0
    }
    let window: Uint8Array
    try {
      window = await read(held, this.#at, wanted)
    } catch (error) {
      if (ioErrorClass(error) === 'other') throw error
      return this.#abandon()
    }
    if (window.length < wanted) this.#flawed = true
    if (window.length < sectorBytes) return this.#abandon()
    await this.#checkGroups(held, window)
    return window.length
  }

  /** Checks the groups whose heads are in the window. Always makes progress. */
  async #checkGroups(held: HeldExtent, window: Uint8Array): Promise<void> {
    const nonce = held.header?.nonce
    const start = this.#at
    while (nonce !== undefined && this.#at - start + sectorBytes <= window.length) {
      const from = this.#at - start
      const place = { extent: this.extent, offset: this.#at }
      const group = decodeGroupHeader(window.subarray(from), place, nonce, this.#parts.sum)
      if (group === undefined) {
        // Either the end of the data or damage. A later group would prove damage.
        if (this.#seen >= this.#expected) {
          this.#ended = true
          return
        }
        this.#gap = true
        this.#at += sectorBytes
        continue
      }
      if (this.#gap) this.#flawed = true
      this.#gap = false
      const head = headBytes(group.framesBytes)
      if (from + head > window.length) {
        if (from > 0) return
        this.#abandon()
        return
      }
      const { frames, whole } = readFrames(window.subarray(from, from + head), group, nonce, this.#parts.sum)
      if (!whole) this.#flawed = true
      const seen = this.#seen
      try {
        for (let first = 0; first < frames.length; first += lookupsMax)
          await this.#checkFrames(held, group, frames.slice(first, first + lookupsMax), window.subarray(from + head))
      } catch (error) {
        // A finding could not be logged, so the group will be checked again.
        this.#seen = seen
        this.#large = undefined
        throw error
      }
      if (this.#large !== undefined) return
      this.#at = groupEnd(group).offset
    }
  }

  /** `payload`: what the window has of the bytes after the head. */
  async #checkFrames(
    held: HeldExtent,
    group: FoundGroup,
    frames: readonly PlacedFrame[],
    payload: Uint8Array,
  ): Promise<void> {
    // Concurrent lookups share a trip to the thread pool. One that fails is repeated in its turn.
    const lookups = await Promise.all(
      frames.map(async ({ record }) =>
        record.kind === 'put' ? this.#parts.index.get(record.id, true).catch(() => undefined) : undefined,
      ),
    )
    for (const [i, frame] of frames.entries()) await this.#checkFrame(held, group, frame, payload, lookups[i])
  }

  async #checkFrame(
    held: HeldExtent,
    group: FoundGroup,
    frame: PlacedFrame,
    payload: Uint8Array,
    lookup: IndexLookup | undefined,
  ): Promise<void> {
    const { record: put } = frame
    if (put.kind !== 'put') return
    const location = locationOf(group, frame)
    const record = await this.#live(put.id, location, lookup).catch((error: unknown) => {
      if (!isUnreadable(error)) throw error
      // Continue with the next chunks, whose entries may be readable and may show worse damage.
      this.#parts.onDamage(this.extent, `what the index has of chunk ${formatChunkId(put.id)}: ${reasonOf(error)}`)
      return undefined
    })
    if (record === 'damaged') {
      const { damaged } = this.#parts.replicas
      const inline = group.payloadBytes > 0 ? undefined : frame.inline
      const restoring = damaged.restore({ put, location, inline, shadows: [] }, held)
      if (await unlessFull(restoring, false)) this.#seen += location.span
      else await damaged.note(put.id)
      return
    }
    if (record === undefined) return
    const { replicas, sum } = this.#parts
    if (!sameContent(put, record)) {
      await replicas.handleCorrupt(put.id, record, recordsDiffer)
      return
    }
    if (group.payloadBytes > 0) {
      const fits = payload.length >= record.length ? record.length : wholeBlocks(payload.length)
      const large = { id: put.id, record, end: groupEnd(group).offset, at: 0 }
      this.#large = large
      return this.#checkPiece(large, payload.subarray(0, fits))
    }
    const whole = frame.inline.length === record.length
    const bad = whole ? firstBadBlock(sum, frame.inline, 0, record.blockSums) : 0
    if (bad === undefined && record.inline !== undefined && this.#parts.dropsCopies())
      return void this.#dropped.set(put.id, record)
    if (bad === undefined) return replicas.healIndex(put.id, record, () => Promise.resolve(frame.inline.slice()))
    const finding = `block ${bad} does not match its checksum`
    // Without space to heal it, the chunk is still served from the index.
    const isKept = await unlessFull(replicas.healLog(put.id, record, finding), true)
    if (!isKept) await replicas.handleCorrupt(put.id, record, finding)
  }

  /** The chunk's record if the index has it at this location; `damaged` if the record is corrupt. */
  async #live(
    id: ChunkId,
    place: Location,
    lookup: IndexLookup | undefined,
  ): Promise<ChunkRecord | 'damaged' | undefined> {
    const { index } = this.#parts
    const known = lookup ?? (await index.get(id, true))
    if (known.kind === 'damaged') return 'damaged'
    if (known.kind === 'held') {
      const { extent, payload } = known.record.location
      if (extent === place.extent && payload === place.payload) {
        this.#seen += place.span
        return known.record
      }
    }
    if (await index.isQuarantined(id, place.extent, place.payload)) this.#seen += place.span
    return undefined
  }

  /** The next window of a large chunk. */
  async #checkMore(large: Large, held: HeldExtent, read: DirectRead): Promise<number> {
    const { location, length } = large.record
    const wanted = Math.min(wholeBlocks(windowBytes), length - large.at)
    let piece: Uint8Array
    try {
      piece = await read(held, location.payload + large.at, wanted)
    } catch (error) {
      if (ioErrorClass(error) === 'other') throw error
      await this.#foundBad(large, `bytes ${large.at} on cannot be read: ${reasonOf(error)}`)
      return wanted
    }
    if (piece.length < wanted) await this.#foundBad(large, 'its extent ends early')
    else await this.#checkPiece(large, piece)
    return wanted
  }

  /** Whole blocks, or all that is left. */
  async #checkPiece(large: Large, piece: Uint8Array): Promise<void> {
    const { blockSums, length } = large.record
    const bad = firstBadBlock(this.#parts.sum, piece, large.at / limits.blockBytes, blockSums)
    if (bad !== undefined) return this.#foundBad(large, `block ${bad} does not match its checksum`)
    large.at += piece.length
    if (large.at >= length) this.#pass(large)
  }

  async #foundBad(large: Large, finding: string): Promise<void> {
    await this.#parts.replicas.handleCorrupt(large.id, large.record, finding)
    this.#pass(large)
  }

  /** Moves on to the group after the chunk. */
  #pass(large: Large): void {
    this.#large = undefined
    this.#at = large.end
  }
}

function wholeBlocks(bytes: number): number {
  return Math.floor(bytes / limits.blockBytes) * limits.blockBytes
}
