/**
 * Verifies a stored chunk: its group header, its record and every payload block. Reads bypass the page cache if
 * possible, so that the disk itself is checked. One check runs at a time per disk, in one buffer, which limits its
 * cost.
 */

import { equalBytes } from '../../../base/bytes.ts'
import { Mutex } from '../../../base/async/mutex.ts'
import { decodeGroupHeader, frameSeed, groupHeadBytesMax } from '../../../core/chunk/group.ts'
import type { ChunkRecord } from '../../../core/chunk/index-record.ts'
import { alignUp, sectorBytes } from '../../../core/chunk/position.ts'
import { type Location, type PutRecord, readFrame } from '../../../core/chunk/record.ts'
import { firstBadBlock, type Sum } from '../../../core/chunk/sums.ts'
import { ioErrorClass } from '../../../core/health/disk.ts'
import type { ChunkId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import type { HeldExtent } from '../log/extent-table.ts'

/** Fits the longest group head, or one sector plus a window of unaligned payload. */
export const verifyBufferBytes: number = groupHeadBytesMax + 2 * sectorBytes

/** Reads `length` bytes from `offset` of an extent; a view that the next call overwrites. */
export type DirectRead = (held: HeldExtent, offset: number, length: number) => Promise<Uint8Array>

/** Largest frame: a small chunk, its checksums and its fields. */
const frameBytesMax = limits.inlineBytesMax + 4096
/** Enough for `logContent` only. */
export const recordBufferBytes: number = frameBytesMax + 2 * sectorBytes

/** What is wrong with a chunk on disk. */
export interface Finding {
  readonly what: string
  /** Only the head in the log is damaged: the payload matches the index's checksums. */
  readonly payloadIntact: boolean
}

/** A chunk as its record in the log has it, with the bytes of a small one. */
export interface LogContent {
  readonly put: PutRecord
  readonly inline: Uint8Array | undefined
}

export const recordsDiffer = 'its record in the index differs from the one in the log'

/** True when the log's record and the index's describe the same bytes. */
export function sameContent(put: PutRecord, record: ChunkRecord): boolean {
  const same = put.length === record.length && put.lease === record.lease
  return same && equalBytes(put.root, record.root) && equalBytes(put.blockSums, record.blockSums)
}

/** Turns a read error into a finding. */
export async function findingOf(check: Promise<string | undefined>): Promise<string | undefined> {
  try {
    return await check
  } catch (error) {
    // A resource shortage says nothing about the disk.
    if (ioErrorClass(error) === 'other') throw error
    return `it cannot be read: ${error instanceof Error ? error.message : String(error)}`
  }
}

/** Reads a chunk into `slot` in append layout: a head sector, the payload, zero padding. Returns any finding. */
export async function readPayload(
  sum: Sum,
  { length, blockSums }: Pick<PutRecord, 'length' | 'blockSums'>,
  { payload }: Location,
  { file }: HeldExtent,
  slot: Uint8Array,
): Promise<string | undefined> {
  const into = slot.subarray(sectorBytes)
  // A small chunk does not start at a sector.
  const direct = payload % sectorBytes === 0 ? file.readDirect?.(into, payload) : undefined
  const read = await (direct ?? file.read(into, payload))
  if (read < length) return 'its extent ends early'
  const bad = firstBadBlock(sum, into.subarray(0, length), 0, blockSums)
  if (bad !== undefined) return `block ${bad} does not match its checksum`
  into.fill(0, length)
  return undefined
}

export class Verifier {
  readonly #buffer: Uint8Array
  readonly #sum: Sum
  readonly #mutex = new Mutex()

  constructor(buffer: Uint8Array, sum: Sum) {
    this.#buffer = buffer
    this.#sum = sum
  }

  /** Runs `work` with exclusive use of the buffer. It must not call the verifier. */
  alone<T>(work: (read: DirectRead) => Promise<T>): Promise<T> {
    return this.#mutex.run(() => work((held, offset, length) => this.#read(held, offset, length)))
  }

  /** What is wrong with the chunk on disk, or undefined when it is intact. */
  check(id: ChunkId, record: ChunkRecord, held: HeldExtent): Promise<Finding | undefined> {
    return this.#mutex.run(async () => {
      const head = await findingOf(this.#checkRecord(id, record, held))
      // If both records are intact but differ, the node cannot tell which is right.
      const payload = head === recordsDiffer ? head : await findingOf(this.#checkPayload(record, held))
      const what = head ?? payload
      return what === undefined ? undefined : { what, payloadIntact: payload === undefined }
    })
  }

  async #checkRecord(id: ChunkId, record: ChunkRecord, held: HeldExtent): Promise<string | undefined> {
    const found = await this.#findRecord(id, record.location, held)
    if (typeof found === 'string') return found
    return sameContent(found.put, record) ? undefined : recordsDiffer
  }

  /** A copy of the chunk's log record at `place`; undefined if it is damaged. */
  logContent(id: ChunkId, place: Location, held: HeldExtent): Promise<LogContent | undefined> {
    return this.#mutex.run(async () => {
      const found = await this.#findRecord(id, place, held)
      if (typeof found === 'string') return undefined
      const { put, inline } = found
      const own = { ...put, root: put.root.slice(), blockSums: put.blockSums.slice() }
      return { put: own, inline: inline?.slice() }
    })
  }

  /** Views on the buffer, or what is wrong. */
  async #findRecord(id: ChunkId, place: Location, held: HeldExtent): Promise<LogContent | string> {
    const { extent, group, record: at, payload } = place
    const nonce = held.header?.nonce
    if (nonce === undefined) return 'both headers of its extent are damaged'
    const head = await this.#read(held, group, sectorBytes, payload)
    const header = decodeGroupHeader(head, { extent, offset: group }, nonce, this.#sum)
    if (header === undefined) return 'the header of its group is damaged'
    const seed = frameSeed(nonce, header.checksum)
    const frame = readFrame(await this.#read(held, group + at, frameBytesMax, payload), 0, seed, this.#sum)
    const put = frame?.record
    if (put?.kind !== 'put' || put.id !== id) return 'its record in the log is damaged'
    return { put, inline: put.length > limits.inlineBytesMax ? undefined : frame?.inline }
  }

  async #checkPayload(record: ChunkRecord, held: HeldExtent): Promise<string | undefined> {
    const { payload } = record.location
    for (let at = 0; at < record.length; at += limits.frameBytes) {
      const length = Math.min(limits.frameBytes, record.length - at)
      const piece = await this.#read(held, payload + at, length, payload)
      if (piece.length < length) return 'its extent ends early'
      const bad = firstBadBlock(this.#sum, piece, at / limits.blockBytes, record.blockSums)
      if (bad !== undefined) return `block ${bad} does not match its checksum`
    }
    return undefined
  }

  /** A copy of a small chunk's bytes from the log; undefined if they are corrupt. */
  content(record: ChunkRecord, held: HeldExtent): Promise<Uint8Array | undefined> {
    return this.#mutex.run(async () => {
      const bytes = (await this.#read(held, record.location.payload, record.length)).slice()
      const whole = bytes.length === record.length
      return whole && firstBadBlock(this.#sum, bytes, 0, record.blockSums) === undefined ? bytes : undefined
    })
  }

  /** Up to `length` bytes from `offset`, a view that the next call overwrites. `spot` is that of ExtentFile.read. */
  async #read(held: HeldExtent, offset: number, length: number, spot = offset): Promise<Uint8Array> {
    const skip = offset % sectorBytes
    const into = this.#buffer.subarray(0, alignUp(skip + length))
    const read = await (held.file.readDirect?.(into, offset - skip, spot) ?? held.file.read(into, offset - skip, spot))
    return into.subarray(Math.min(skip, read), Math.min(skip + length, read))
  }
}
