/**
 * A second copy of the newest frames of the Raft log, in a ring buffer file (docs/formats/raft.md). The state and the
 * journal trail a commit, so for a moment its frame would be the only copy, and damage to it would look like a torn write.
 *
 * Invariants: a frame is copied after its sync and before its acknowledgement, so a copy proves that the frame was on
 * disk. The file is never synced, so it is complete only until the machine reboots. After a failed write it is removed.
 */

import { getU32, getU64, putU32, putU64, utf8 } from '../../base/bytes.ts'
import { crc32c } from '../../base/crc32c.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { Files, NoteFile } from '../../ports/files.ts'
import { type Frame, readFrameHeader, sectorBytes } from './frames.ts'
import { hasIntactBody } from './replay.ts'
import type { FoundSegment, Segment, Segments } from './segments.ts'

const fileName = 'raft-tail'
const magic = 0x48467274
/** The size of the file's nonce and of a record's header. Records are aligned to it. */
const unitBytes = 32
/** The first write to a segment has two frames. */
const framesPerWrite = 2

export interface TailSettings {
  /** The size of the ring. It should hold the frames of several seconds. */
  readonly bytes: number
  /** Changes whenever unsynced writes may have been lost. Undefined if the system cannot tell. */
  readonly bootId: string | undefined
}

export interface FrameCopy {
  readonly segment: number
  readonly seed: number
  /** The place of the frame in its segment. */
  readonly offset: number
  /** Its offsets refer to `bytes`. */
  readonly frame: Frame
  readonly bytes: Uint8Array
  readonly isOfThisBoot: boolean
  /** Where the next record begins. */
  readonly next: number
}

function aligned(bytes: number): number {
  return Math.ceil(bytes / unitBytes) * unitBytes
}

export class TailCopy {
  readonly #files: Files
  readonly #entropy: Entropy
  readonly #ringBytes: number
  /** 0 if unknown. */
  readonly #boot: number
  #file: NoteFile | undefined
  /** Seeds the checksums of the records, so that a payload cannot pass for one. */
  #seed = 0
  #position = unitBytes
  #record = new Uint8Array(sectorBytes)

  constructor(files: Files, entropy: Entropy, { bytes, bootId = '' }: TailSettings) {
    this.#files = files
    this.#entropy = entropy
    this.#ringBytes = bytes
    this.#boot = crc32c(utf8(bootId))
  }

  /** The intact copies, oldest first. None if the file is unreadable, or belongs to another log than `found`. */
  async read(found: readonly FoundSegment[]): Promise<FrameCopy[]> {
    const ring = await this.#files.read(fileName).catch(() => undefined)
    if (ring === undefined || ring.length < unitBytes) return []
    this.#seed = crc32c(ring, 0, 0, unitBytes)
    const copies: FrameCopy[] = []
    for (let at = unitBytes; at + unitBytes <= ring.length;) {
      const copy = this.#copyAt(ring, at)
      if (copy !== undefined) copies.push(copy)
      at = copy?.next ?? at + unitBytes
    }
    const seeds = new Map(found.map(({ number, seed }) => [number, seed]))
    if (copies.some(({ segment, seed }) => (seeds.get(segment) ?? seed) !== seed)) return []
    return copies.sort((a, b) => a.frame.sequence - b.frame.sequence)
  }

  #copyAt(ring: Uint8Array, at: number): FrameCopy | undefined {
    const start = at + unitBytes
    if (getU32(ring, at) !== magic || getU32(ring, at + 4) !== crc32c(ring, this.#seed, at + 8, start)) return undefined
    const bytes = ring.subarray(start, start + getU32(ring, at + 8))
    const [seed, offset] = [getU32(ring, at + 24), getU32(ring, at + 28)]
    const frame = readFrameHeader(bytes, 0, seed, offset)
    if (frame === undefined || !hasIntactBody(frame, bytes)) return undefined
    const isOfThisBoot = this.#boot !== 0 && getU32(ring, at + 12) === this.#boot
    const next = start + aligned(bytes.length)
    return { segment: getU64(ring, at + 16), seed, offset, frame, bytes, isOfThisBoot, next }
  }

  /** Continues after `newest`, which `read` has returned, or begins a new ring. */
  async open(newest: FrameCopy | undefined): Promise<void> {
    try {
      if (newest === undefined) {
        const nonce = this.#entropy.bytes(unitBytes)
        await this.#files.write(fileName, nonce)
        this.#seed = crc32c(nonce)
      }
      this.#position = newest?.next ?? unitBytes
      this.#file = await this.#files.openNote?.(fileName)
    } catch {
      // The log must also work on a full filesystem.
      await this.remove()
    }
  }

  /** Copies a synced frame, without its padding. One call at a time. */
  async add({ number, seed }: Segment, offset: number, frame: Uint8Array): Promise<void> {
    const length = unitBytes + frame.length
    if (this.#record.length < length) this.#record = new Uint8Array(2 * length)
    const record = this.#record
    putU32(record, 0, magic)
    putU32(record, 8, frame.length)
    putU32(record, 12, this.#boot)
    putU64(record, 16, number)
    putU32(record, 24, seed)
    putU32(record, 28, offset)
    putU32(record, 4, crc32c(record, this.#seed, 8, unitBytes))
    record.set(frame, unitBytes)
    if (this.#position >= this.#ringBytes) this.#position = unitBytes
    try {
      await this.#file?.writeAt?.(record.subarray(0, length), this.#position)
      this.#position += aligned(length)
    } catch {
      await this.remove()
    }
  }

  async remove(): Promise<void> {
    await this.close()
    await this.#files.remove(fileName)
  }

  async close(): Promise<void> {
    const file = this.#file
    this.#file = undefined
    await file?.close()
  }
}

/** True if the copies end with the log's frame `sequence`, or with the write before, as a kill may leave them. */
export function endsAt(newest: FrameCopy, sequence: number): boolean {
  return newest.frame.sequence <= sequence && newest.frame.sequence >= sequence - framesPerWrite
}

/** Rewrites damaged frames at the end of the log from their copies. Resolves to their number. */
export async function rewriteLastFrames(
  segments: Segments,
  found: readonly FoundSegment[],
  copies: readonly FrameCopy[],
): Promise<number> {
  let [rewritten, intact] = [0, 0]
  let arena: Uint8Array | undefined
  for (const { segment, seed, offset, frame, bytes } of copies.toReversed()) {
    const file = found.find((one) => one.number === segment && one.seed === seed && one.missing === 0)?.file
    if (file === undefined || intact === framesPerWrite) break
    const stored = new Uint8Array(frame.end)
    await file.read(stored, offset)
    const header = readFrameHeader(stored, 0, seed, offset)
    if (header !== undefined && hasIntactBody(header, stored)) {
      intact++
      continue
    }
    if (arena === undefined || arena.length < frame.end) arena = segments.arena(frame.end)
    arena.fill(0).set(bytes)
    await file.write(arena.subarray(0, frame.end), offset)
    await file.sync()
    rewritten++
  }
  return rewritten
}
