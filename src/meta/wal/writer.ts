/**
 * Writes log frames sequentially, one system call each, and rolls to a new segment when the active one is full.
 *
 * Invariants: each frame records which frames were synced before it. A written sector is never rewritten. A segment's
 * opening state frame shares one write with the frame that caused the roll.
 */

import { crc32c } from '../../base/crc32c.ts'
import type { HardState } from '../../core/raft/types.ts'
import { type FrameKind, frameBytes, frameHeaderBytes, putFrameHeader, segmentHeaderBytes } from './frames.ts'
import type { Segment, Segments } from './segments.ts'
import type { TailCopy } from './tail-copy.ts'

const arenaBytesMin = 64 * 1024

/** A frame to be written. */
export interface Plan {
  readonly kind: FrameKind
  readonly hard: HardState
  readonly commit: number
  readonly watermark: number
  readonly first: number
  readonly last: number
  readonly count: number
  readonly length: number
  /** False if nothing depends on this frame surviving a crash. */
  readonly sync: boolean
  /** Writes the body at `at` of `out`. Returns its checksum for the header. */
  body(out: Uint8Array, at: number): number
}

/** A state frame. `body` is an encoded `stateRecord`. */
export function statePlan(
  state: Pick<Plan, 'hard' | 'commit' | 'watermark' | 'last'> & { readonly body: Uint8Array },
): Plan {
  const { body, last } = state
  return {
    ...state,
    kind: 'state',
    first: last + 1,
    count: 0,
    length: body.length,
    sync: true,
    body: (out, at) => {
      out.set(body, at)
      return crc32c(body)
    },
  }
}

export class FrameWriter {
  readonly #segments: Segments
  #tail: TailCopy | undefined
  #arena: Uint8Array
  #active: Segment | undefined
  /** Where the next frame goes in the active segment. */
  #offset = 0
  /** Number of frames written, and of frames synced. */
  #frames = 0
  #framesSynced = 0
  #frameChain = 0

  constructor(segments: Segments) {
    this.#segments = segments
    this.#arena = segments.arena(arenaBytesMin)
  }

  /** Number of the segment that is written; 0 before the first frame. */
  get segment(): number {
    return this.#active?.number ?? 0
  }

  /** Continues after the last frame of a replayed log. */
  resume(at: { segment: Segment; end: number; sequence: number; chain: number }, tail?: TailCopy): void {
    this.#tail = tail
    this.#active = at.segment
    this.#offset = at.end
    this.#frames = at.sequence
    this.#framesSynced = at.sequence
    this.#frameChain = at.chain
  }

  /** Writes one frame and resolves to its body's location. `state()` supplies a new segment's first frame. */
  async write(plan: Plan, state: () => Plan): Promise<{ segment: number; body: number }> {
    const bytes = frameBytes(plan.hard.vote, plan.length)
    let start = 0
    if (this.#active === undefined || this.#offset + bytes > this.#active.file.size)
      start = await this.#roll(bytes, state())
    const segment = this.#active as Segment
    const out = this.#buffer(start + bytes)
    const chain = this.#put(plan, out, start, segment, this.#offset + start)
    await segment.file.write(out.subarray(0, start + bytes), this.#offset)
    if (plan.sync && segment.file.durable !== true) await segment.file.sync()
    const place = { segment: segment.number, body: this.#offset + start + frameHeaderBytes(plan.hard.vote) }
    this.#frames++
    if (plan.sync || segment.file.durable === true) this.#framesSynced = this.#frames
    if (this.#tail !== undefined && this.#framesSynced === this.#frames) {
      if (start > 0) await this.#tail.add(segment, this.#offset, out.subarray(0, start))
      await this.#tail.add(segment, this.#offset + start, out.subarray(start, place.body - this.#offset + plan.length))
    }
    this.#frameChain = chain
    this.#offset += start + bytes
    return place
  }

  /** Grows the write buffer to at least `bytes`, keeping its contents. */
  #buffer(bytes: number): Uint8Array {
    if (this.#arena.length < bytes) {
      const larger = this.#segments.arena(2 ** Math.ceil(Math.log2(bytes)))
      larger.set(this.#arena)
      this.#arena = larger
    }
    return this.#arena
  }

  /**
   * Switches to the next segment. That starts with a state frame, so it can later be the log's first. The frame is put
   * at the start of the buffer, to be written with the pending frame of size `bytes`. Returns the state frame's size.
   */
  async #roll(bytes: number, state: Plan): Promise<number> {
    const size = frameBytes(state.hard.vote, state.length)
    // The sync of the new file will not cover the old one.
    if (this.#active !== undefined && this.#framesSynced < this.#frames) await this.#active.file.sync()
    this.#framesSynced = this.#frames
    const segment = await this.#segments.next(size + bytes)
    this.#frameChain = this.#put(state, this.#buffer(size + bytes), 0, segment, segmentHeaderBytes)
    this.#frames++
    this.#active = segment
    this.#offset = segmentHeaderBytes
    return size
  }

  /** Encodes the next frame at `at` of `out`, for `offset` of the segment; returns its chain value. */
  #put(plan: Plan, out: Uint8Array, at: number, segment: Segment, offset: number): number {
    const { kind, hard, commit, watermark, first, last, count, length } = plan
    const header = {
      kind,
      hard,
      commit,
      watermark,
      first,
      last,
      count,
      length,
      sequence: this.#frames + 1,
      synced: this.#framesSynced,
      previous: this.#frameChain,
      sum: plan.body(out, at + frameHeaderBytes(plan.hard.vote)),
    }
    return putFrameHeader(out, at, header, segment.seed, offset)
  }
}
