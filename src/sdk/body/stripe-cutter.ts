/**
 * Cuts the chunks of one put so that they fill the stripes of its bucket's erasure coding policy. It copies no bytes.
 *
 * Chunks that fill a stripe by themselves stay whole. If the size is unknown, up to k - 1 chunks are held back to find
 * that out. A put never waits for their memory: without it, a chunk is cut into a stripe of its own.
 */

import { concatBytes } from '../../base/bytes.ts'
import { chunksPerStripe, cutLengths, stripeCuts } from '../../core/object/stripe-cuts.ts'
import { limits } from '../../model/limits.ts'
import type { Piece } from '../write/body.ts'
import type { GatherBudget } from './gather-budget.ts'

/** The chunks that all puts of a client may hold back. */
export const heldChunksMax = 16

/** A number of chunks that several puts share. */
export interface ChunkAllowance {
  left: number
}

export interface CutOptions {
  /** The k of the bucket's policy, or 0. It is known once the put is admitted. */
  readonly width: () => number
  /** The stored size of the body, if it is known. */
  readonly size: number | undefined
  /** The number of a part, otherwise 1. The object is taken to be this many times as large as the body. */
  readonly part: number
  /** The further chunks that the commit can name. */
  readonly extra: ChunkAllowance
  readonly holdable: ChunkAllowance
  readonly gathering: GatherBudget | undefined
}

export class StripeCutter {
  readonly #options: CutOptions
  /** All have the same length. */
  readonly #held: Piece[] = []
  readonly #sums: Uint8Array[] = []
  #readBytes = 0
  /** The stripe that is being filled takes `left` more chunks of this length, each cut into `cuts`. */
  #open = { length: 0, left: 0, cuts: 1 }
  #hasCut = false

  constructor(options: CutOptions) {
    this.#options = options
  }

  /** Takes the next chunk of the body, and returns those to store now. */
  add(piece: Piece): Piece[] {
    const { size, width, holdable, gathering } = this.#options
    const { length } = piece.bytes
    this.#readBytes += length
    if (size !== undefined) {
      const mayShrink = gathering?.isLow === true && length >= stripeCuts.objectBytesMin
      return this.#cut(piece, mayShrink ? 1 : 1 + Math.floor((size - this.#readBytes) / length))
    }
    const ready = this.#held[0]?.bytes.length === length ? [] : this.flush()
    this.#held.push(piece)
    holdable.left--
    const waits = this.#held.length < width() && holdable.left >= 0 && this.#isWorthCutting(length)
    return waits ? ready : [...ready, ...this.flush()]
  }

  /** Returns the chunks that were held back. Call it when the body ends or fails. */
  flush(): Piece[] {
    const held = this.#held.splice(0)
    this.#options.holdable.left += held.length
    return held.flatMap((piece, i) => this.#cut(piece, held.length - i))
  }

  /** Takes the block checksums of each stored chunk, in order. */
  hashed(blockSums: Uint8Array): void {
    if (this.#sums.length <= limits.pageChunksMax) this.#sums.push(blockSums)
  }

  /** What the leader needs for the etag. Undefined if nothing was cut, or if the manifest is staged. */
  blockSums(): Uint8Array | undefined {
    return this.#hasCut && this.#sums.length <= limits.pageChunksMax ? concatBytes(this.#sums) : undefined
  }

  #isWorthCutting(length: number): boolean {
    const { size = this.#readBytes, part } = this.#options
    return (part > 1 || size >= stripeCuts.objectBytesMin) && size * part <= length * stripeCuts.objectChunksMax
  }

  /** `available`: the chunks of this length that are sure to come, including this one. */
  #cut(piece: Piece, available: number): Piece[] {
    const { width, extra } = this.#options
    const { length } = piece.bytes
    const k = width()
    if (k === 0 || !this.#isWorthCutting(length)) return [piece]
    if (this.#open.left === 0 || this.#open.length !== length) {
      const left = chunksPerStripe(available, k)
      this.#open = { length, left, cuts: k / left }
    }
    this.#open.left--
    const lengths = cutLengths(length, this.#open.cuts)
    if (lengths.length === 1 || lengths.length - 1 > extra.left) return [piece]
    extra.left -= lengths.length - 1
    this.#hasCut = true
    return slices(piece, lengths)
  }
}

/** The last slice that is recycled returns the buffer. */
function slices(piece: Piece, lengths: readonly number[]): Piece[] {
  let users = lengths.length
  const recycle = (): void => {
    if (--users === 0) piece.recycle()
  }
  let end = 0
  return lengths.map((length) => ({ bytes: piece.bytes.subarray(end, (end += length)), recycle }))
}
