/**
 * Cuts the chunks of one put so that they fill the stripes of its bucket's erasure coding policy. It copies no bytes.
 *
 * Chunks that fill a stripe by themselves stay whole. If the size is unknown, up to k - 1 chunks are held back to find
 * that out. A put never waits for their memory: without it, a chunk is cut into a stripe of its own.
 *
 * If the writer encodes, the first piece of each stripe says so. No stripe then reaches beyond its put or part.
 */

import { concatBytes } from '../../base/bytes.ts'
import { chunksPerStripe, cutLengths, stripeCuts } from '../../core/object/stripe-cuts.ts'
import type { Scheme } from '../../model/erasure/scheme.ts'
import { limits } from '../../model/limits.ts'
import type { Piece } from '../write/body.ts'
import type { GatherBudget } from './gather-budget.ts'
import type { ParityMemory } from './parity-memory.ts'

/** The chunks that all puts of a client may hold back. */
export const heldChunksMax = 16

/** A number of chunks that several puts share. */
export interface ChunkAllowance {
  left: number
  /** The commit has one put, so more chunks would only make it stage its manifest. */
  readonly mayStage?: boolean
}

export interface StripeStart {
  readonly scheme: Scheme
  /** The pieces that should be its data members, from this one on. Fewer may come. */
  readonly members: number
  /** The length of the longest. */
  readonly memberBytes: number
  /** They all have been read from the body. */
  readonly isInHand: boolean
}

export interface CutPiece extends Piece {
  readonly starts?: StripeStart
}

export interface CutOptions {
  /** The bucket's policy, once the put is admitted. `k` is 0 without one, and `m` is 0 unless the writer encodes. */
  readonly policy: () => Scheme
  /** The chunks must keep their lengths. */
  readonly isFixed?: boolean
  /** The length of a full chunk. */
  readonly chunkBytes?: number
  /** A smaller body gets no stripes. */
  readonly bytesMin?: number
  readonly parity?: ParityMemory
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
  add(piece: Piece): CutPiece[] {
    const { size, policy, holdable, gathering } = this.#options
    const { length } = piece.bytes
    this.#readBytes += length
    if (size !== undefined) {
      const mayShrink = gathering?.isLow === true && length >= stripeCuts.objectBytesMin
      return this.#cut(piece, mayShrink ? 1 : 1 + Math.floor((size - this.#readBytes) / length))
    }
    const ready = this.#held[0]?.bytes.length === length ? [] : this.flush()
    this.#held.push(piece)
    holdable.left--
    const waits = this.#held.length < policy().k && holdable.left >= 0 && this.#isWorthCutting(length)
    return waits ? ready : [...ready, ...this.flush()]
  }

  /** Returns the chunks that were held back. Call it when the body ends or fails. */
  flush(): CutPiece[] {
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

  get #encodes(): boolean {
    const { size = this.#readBytes, policy, bytesMin = stripeCuts.objectBytesMin } = this.#options
    return size >= bytesMin && policy().m > 0
  }

  /** Memory is short. Only a gateway then cuts a large object too, because its etags vary with its load anyway. */
  get #mustShorten(): boolean {
    const { gathering, parity, policy } = this.#options
    return gathering !== undefined && (gathering.isLow || parity?.isLow(policy().m) === true)
  }

  #isWorthCutting(length: number): boolean {
    const { size = this.#readBytes, part, isFixed } = this.#options
    if (isFixed === true) return false
    if (this.#encodes) return size <= length * stripeCuts.objectChunksMax || this.#mustShorten
    return (part > 1 || size >= stripeCuts.objectBytesMin) && size * part <= length * stripeCuts.objectChunksMax
  }

  /** `available`: the chunks of this length that are sure to come, including this one. */
  #cut(piece: Piece, available: number): CutPiece[] {
    if (this.#encodes) return this.#joinsStripe(piece) ? this.#slice(piece) : this.#beginStripe(piece, available)
    const { length } = piece.bytes
    const { k } = this.#options.policy()
    if (k === 0 || !this.#isWorthCutting(length)) return [piece]
    if (this.#open.left === 0 || this.#open.length !== length) {
      const left = chunksPerStripe(available, k)
      this.#open = { length, left, cuts: k / left }
    }
    return this.#slice(piece)
  }

  /** A much shorter chunk would waste the parity, unless nothing follows it. */
  #joinsStripe({ bytes: { length } }: Piece): boolean {
    const open = this.#open
    return (
      open.left > 0 && length <= open.length && (4 * length >= open.length || this.#readBytes === this.#options.size)
    )
  }

  #beginStripe(piece: Piece, available: number): CutPiece[] {
    const { size, policy, parity, chunkBytes = limits.chunkBytesDefault } = this.#options
    const { length } = piece.bytes
    const scheme = policy()
    const { k, m } = scheme
    const isAlone = size !== undefined && length >= stripeCuts.objectBytesMin && parity?.isLow(m) === true
    const count = chunksPerStripe(isAlone ? 1 : available, k)
    const isCut = this.#isWorthCutting(length) && this.#mayAdd(k - count)
    // A body of unknown size is taken to go on while its chunks are full.
    const coming = size === undefined ? Number(length >= chunkBytes) * k : Math.ceil((size - this.#readBytes) / length)
    const left = isCut ? count : Math.min(k, 1 + coming)
    this.#open = { length, left, cuts: isCut ? k / count : 1 }
    const [first, ...rest] = this.#slice(piece) as [Piece, ...Piece[]]
    const memberBytes = Math.max(...[first, ...rest].map(({ bytes }) => bytes.length))
    const isInHand = left === 1 || (isCut && size === undefined)
    return [{ ...first, starts: { scheme, members: left * (1 + rest.length), memberBytes, isInHand } }, ...rest]
  }

  #mayAdd(chunks: number): boolean {
    const { extra, gathering } = this.#options
    return chunks <= extra.left || (extra.mayStage === true && gathering !== undefined && this.#encodes)
  }

  #slice(piece: Piece): Piece[] {
    const { extra } = this.#options
    this.#open.left--
    const lengths = cutLengths(piece.bytes.length, this.#open.cuts)
    if (lengths.length === 1 || !this.#mayAdd(lengths.length - 1)) return [piece]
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
