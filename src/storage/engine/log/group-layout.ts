/**
 * Lays records out as groups at the end of the log (format: core/chunk/group.ts). Small records share a group. A large
 * one has its own, built in the caller's memory without a copy.
 *
 * Invariants: each group carries the previous header's checksum, so groups are written in layout order. A rollback
 * changes the salt. Otherwise a new group could have the same header as the one it overwrites, and after a crash the
 * old group's successors would look valid.
 */

import { assert } from '../../../base/assert.ts'
import { emptyBytes } from '../../../base/bytes.ts'
import { encodeGroupHeader, frameSeed, groupHeaderBytes, headBytes } from '../../../core/chunk/group.ts'
import { firstGroupOffset, type Position, sectorBytes } from '../../../core/chunk/position.ts'
import { frameBytes, frameHeadBytes, type Location, type LogRecord, writeFrame } from '../../../core/chunk/record.ts'
import { type Sum, sumOf } from '../../../core/chunk/sums.ts'
import type { EarlyWrites } from './early-writes.ts'

/** What to append: a record, with its payload in the frame (`inline`) or after the head (`payload`). */
export interface LogItem {
  readonly record: LogRecord
  readonly inline?: Uint8Array
  /** An aligned slot: a free sector for the head, then the payload, zero up to its end. */
  readonly payload?: Uint8Array
  /** Early writes of `payload`, if any. */
  readonly early?: EarlyWrites
  /** Set for compaction, which frees space in the end and may use part of the reserve. */
  readonly move?: boolean
  /** Part of a write that frees space. Like a tombstone, it may start a small extent in the reserve. */
  readonly freesSpace?: boolean
}

export interface EncodedItem extends LogItem {
  readonly body: Uint8Array
}

export interface Placed<Item> {
  readonly item: Item
  readonly location: Location
}

/** One write to make: a whole group. */
export interface GroupWrite {
  readonly bytes: Uint8Array
  readonly offset: number
}

/** The next write position, and the checksum of the last group header. */
export interface LogEnd {
  readonly tail: Position
  readonly chain: Uint8Array
}

/** Common to a batch's groups: the extent's nonce, and the position up to which the log is synced. */
export interface GroupMarks {
  readonly nonce: Uint8Array
  readonly watermark: Position
}

export interface LayoutParts {
  readonly sum: Sum
  /** Aligned, `groupHeadBytesMax` bytes: small records are packed here. */
  readonly packing: Uint8Array
  /** Random, drawn at each start. */
  readonly salt: Uint8Array
}

export class GroupLayout {
  readonly #parts: LayoutParts
  #salt: Uint8Array
  #tail: Position
  #chain: Uint8Array
  /** Where the log ended in the previous extent. */
  #before: Position = { extent: 0, offset: 0 }

  constructor(parts: LayoutParts, { tail, chain }: LogEnd) {
    this.#parts = parts
    this.#salt = parts.salt
    this.#tail = tail
    this.#chain = chain
  }

  get tail(): Position {
    return this.#tail
  }

  get end(): LogEnd {
    return { tail: this.#tail, chain: this.#chain }
  }

  /** Continues the log at the start of `extent`. */
  enter(extent: number): void {
    this.#before = this.#tail
    this.#tail = { extent, offset: firstGroupOffset }
  }

  /** Discards the groups laid out after the given end. */
  rollBack({ tail, chain }: LogEnd): void {
    this.#tail = tail
    this.#chain = chain
    this.#salt = sumOf(this.#parts.sum, [this.#salt])
  }

  /** One group of small records; with none, a bare watermark. The bytes are valid until the next call. */
  small<Item extends EncodedItem>(
    items: readonly Item[],
    framesBytes: number,
    marks: GroupMarks,
    placed: Placed<Item>[],
  ): GroupWrite {
    const group = this.#parts.packing.subarray(0, headBytes(framesBytes))
    const { extent, offset } = this.#tail
    const seed = frameSeed(marks.nonce, this.#header(group, framesBytes, items.length, 0, marks))
    let at = groupHeaderBytes
    for (const item of items) {
      const inline = item.inline ?? emptyBytes
      const payload = offset + at + frameHeadBytes + item.body.length
      const span = frameBytes(item.body, inline.length)
      placed.push({ item, location: { extent, group: offset, record: at, payload, span } })
      at = writeFrame(group, at, item.body, inline, seed, this.#parts.sum)
    }
    group.fill(0, at)
    return { bytes: group, offset }
  }

  /** The group of one large record, in the memory of its payload. */
  large<Item extends EncodedItem>(item: Item, marks: GroupMarks, placed: Placed<Item>[]): GroupWrite {
    const group = item.payload
    assert(group !== undefined, 'a large record has its slot')
    const { extent, offset } = this.#tail
    const framesBytes = frameBytes(item.body, 0)
    assert(headBytes(framesBytes) === sectorBytes, 'the head of a large record is one sector')
    const seed = frameSeed(marks.nonce, this.#header(group, framesBytes, 1, group.length - sectorBytes, marks))
    const end = writeFrame(group, groupHeaderBytes, item.body, emptyBytes, seed, this.#parts.sum)
    group.fill(0, end, sectorBytes)
    const payload = offset + sectorBytes
    placed.push({ item, location: { extent, group: offset, record: groupHeaderBytes, payload, span: group.length } })
    return { bytes: group, offset }
  }

  /** Writes the header of the next group and moves the tail and the chain past it. */
  #header(
    out: Uint8Array,
    framesBytes: number,
    frameCount: number,
    payloadBytes: number,
    { nonce, watermark }: GroupMarks,
  ): Uint8Array {
    const { extent, offset } = this.#tail
    const header = {
      extent,
      offset,
      watermark,
      chain: this.#chain,
      salt: this.#salt,
      framesBytes,
      frameCount,
      payloadBytes,
      before: this.#before,
    }
    this.#chain = encodeGroupHeader(header, nonce, out, this.#parts.sum)
    this.#tail = { extent, offset: offset + headBytes(framesBytes) + payloadBytes }
    return this.#chain
  }
}
