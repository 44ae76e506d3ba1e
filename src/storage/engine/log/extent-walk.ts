/**
 * Scans the groups and records of one extent in order, for replay, compaction and inspection. Uses one fixed buffer.
 *
 * Invalid sectors are skipped, so damage hides only its own group. An unreadable sector counts as damage too: nearly
 * every large disk has one and must still open.
 */

import {
  decodeGroupHeader,
  type FoundGroup,
  groupEnd,
  headBytes,
  locationOf,
  readFrames,
  recoverGroupHeader,
} from '../../../core/chunk/group.ts'
import { groupHeadBytesMax } from '../../../core/chunk/group.ts'
import { sectorBytes } from '../../../core/chunk/position.ts'
import type { Location, LogRecord } from '../../../core/chunk/record.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import type { HeldExtent } from './extent-table.ts'
import { isUnreadable } from '../recovery/read-errors.ts'

/** Read at once while looking for headers. */
const windowBytes = 128 * 1024
export const scanBufferBytes: number = groupHeadBytesMax
/** The scan fails after this many unreadable sectors: each may take seconds, and so many suggest a bad cable. */
const unreadableMax = 64

export interface Content {
  readonly record: LogRecord
  readonly location: Location
  /** Bytes of a small chunk, a copy. */
  readonly inline: Uint8Array | undefined
  /** Its frame or its group's header has a wrong byte on the disk. */
  readonly isCorrected?: boolean
}

/**
 * `direct` bypasses the page cache if possible, and needs an aligned buffer. `correcting` corrects one wrong byte in
 * each header and record, for recovery, where the log may be all that knows a chunk.
 */
type ScanMode = 'plain' | 'direct' | 'correcting'

export class ExtentScanner {
  readonly #held: HeldExtent
  readonly #sum: Sum
  readonly #buffer: Uint8Array
  readonly #direct: boolean
  readonly #corrects: boolean
  #start = 0
  #filled = 0
  #unreadable = 0
  #windowBytesMax = scanBufferBytes

  /** `buffer` has `scanBufferBytes`. */
  constructor(held: HeldExtent, sum: Sum, buffer: Uint8Array, mode: ScanMode = 'plain') {
    this.#held = held
    this.#sum = sum
    this.#buffer = buffer
    this.#direct = mode === 'direct'
    this.#corrects = mode === 'correcting'
  }

  /** The groups with valid headers, from `from` to `until`. */
  async *groups(from: number, until: number): AsyncGenerator<FoundGroup> {
    const nonce = this.#held.header?.nonce
    if (nonce === undefined) return
    const decode = this.#corrects ? recoverGroupHeader : decodeGroupHeader
    for (let at = from, gapStart = from; at < until;) {
      let group: FoundGroup | undefined
      try {
        // The window grows with the gap, because replay searches the whole unused rest of the last extent.
        const ahead = Math.min(this.#windowBytesMax, Math.max(windowBytes, at - gapStart))
        const sector = this.#buffered(at, sectorBytes) ?? (await this.#at(at, sectorBytes, ahead))
        if (sector.length < sectorBytes) return
        group = decode(sector, { extent: this.#held.sequence, offset: at }, nonce, this.#sum)
      } catch (error) {
        // Background scans can fall back to the index, so they do not search for the next header.
        if (this.#direct || !isUnreadable(error) || ++this.#unreadable > unreadableMax) throw error
      }
      if (group === undefined) at += sectorBytes
      else {
        yield group
        at = groupEnd(group).offset
        gapStart = at
      }
    }
  }

  /** The records of a group; not `whole` when one of its frames is damaged. */
  async contents(group: FoundGroup): Promise<{ contents: Content[]; whole: boolean }> {
    const nonce = this.#held.header?.nonce
    if (nonce === undefined) return { contents: [], whole: false }
    const head = await this.#head(group.offset, headBytes(group.framesBytes))
    const { frames, whole } = readFrames(head, group, nonce, this.#sum, this.#corrects)
    const contents = frames.map((frame): Content => {
      const small = group.payloadBytes === 0 && frame.record.kind === 'put'
      return {
        record: frame.record,
        location: locationOf(group, frame),
        inline: small ? frame.inline.slice() : undefined,
        isCorrected: group.isCorrected ?? frame.isCorrected ?? false,
      }
    })
    return { contents, whole }
  }

  /** The head of a group, up to its first unreadable sector. */
  async #head(offset: number, length: number): Promise<Uint8Array> {
    try {
      return await this.#at(offset, length, length)
    } catch (error) {
      if (!isUnreadable(error)) throw error
    }
    const out = new Uint8Array(length)
    let at = 0
    try {
      for (; at < length; at += sectorBytes) out.set(await this.#at(offset + at, sectorBytes, sectorBytes), at)
    } catch (error) {
      if (!isUnreadable(error)) throw error
    }
    return out.subarray(0, at)
  }

  #buffered(offset: number, length: number): Uint8Array | undefined {
    const at = offset - this.#start
    return at >= 0 && at + length <= this.#filled ? this.#buffer.subarray(at, at + length) : undefined
  }

  /** A view of `length` bytes at `offset`, fewer at the end of the file. Reads `ahead` bytes on a buffer miss. */
  async #at(offset: number, length: number, ahead: number): Promise<Uint8Array> {
    const buffered = this.#buffered(offset, length)
    if (buffered !== undefined) return buffered
    this.#start = offset
    this.#filled = 0
    this.#filled = await this.#read(offset, Math.max(length, ahead)).catch((error: unknown) => {
      // A large window would meet the bad sector more often, and each time may take seconds.
      this.#windowBytesMax = windowBytes
      // The error may be in the readahead, so retry without it.
      if (ahead > length && isUnreadable(error)) return this.#read(offset, length)
      throw error
    })
    return this.#buffer.subarray(0, Math.min(length, this.#filled))
  }

  async #read(offset: number, length: number): Promise<number> {
    const into = this.#buffer.subarray(0, length)
    const { file } = this.#held
    return (this.#direct ? file.readDirect?.(into, offset) : undefined) ?? file.read(into, offset)
  }
}
