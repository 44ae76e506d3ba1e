/**
 * Verifies the frames of one read. The node's block checksums must hash to the manifest's root. Each 64 KiB block is
 * then verified before any of it is delivered. Frames need not end on block boundaries, but aligned ones avoid a copy.
 *
 * Invariant: exactly bytes [from, to) of the chunk are delivered, in order and verified.
 */

import { equalBytes } from '../../base/bytes.ts'
import { firstBadBlock, type Sum, sumsMatchRoot } from '../../core/chunk/sums.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { holdfast } from '../../wire/messages.ts'

/** A chunk as listed in the manifest. */
export interface KnownChunk {
  readonly id: number
  readonly length: number
  readonly root: Uint8Array
}

export class BlockCheck {
  readonly #chunk: KnownChunk
  readonly #to: number
  readonly #sumInto: Sum
  readonly #give: (bytes: Uint8Array) => void
  #sums: Uint8Array | undefined
  /** Next byte of the chunk to check; block-aligned until the end. */
  #at = 0
  #end = 0
  /** Next byte to deliver. */
  #wanted: number
  #carry: Uint8Array | undefined

  /** `give` gets the verified bytes; views on the receive buffer. */
  constructor(chunk: KnownChunk, from: number, to: number, sumInto: Sum, give: (bytes: Uint8Array) => void) {
    this.#chunk = chunk
    this.#to = to
    this.#wanted = from
    this.#sumInto = sumInto
    this.#give = give
  }

  #refuse(why: string): StoreError {
    return new StoreError('CORRUPT', `chunk ${this.#chunk.id}: ${why}`)
  }

  /** Validates the node's GetBegin. Throws CORRUPT. */
  begin(begin: holdfast.v1.GetBegin): void {
    const { length, root } = this.#chunk
    if (this.#sums !== undefined) throw this.#refuse('the node began its answer twice')
    if (begin.length !== length || !equalBytes(begin.root, root))
      throw this.#refuse('the replica has a different length or root checksum')
    if (!sumsMatchRoot(this.#sumInto, length, begin.blockSums, root))
      throw this.#refuse('the block sums do not match the root')
    const firstBlock = Math.floor(this.#wanted / limits.blockBytes) * limits.blockBytes
    const lastEnd = Math.min(Math.ceil(this.#to / limits.blockBytes) * limits.blockBytes, length)
    if (begin.offset !== firstBlock || begin.offset + begin.bytes < lastEnd || begin.offset + begin.bytes > length) {
      throw this.#refuse('the node returned a different byte range than requested')
    }
    this.#sums = new Uint8Array(begin.blockSums)
    this.#at = begin.offset
    this.#end = begin.offset + begin.bytes
  }

  /** Verifies the next frame. Throws CORRUPT. True when all announced bytes have arrived. */
  frame(bytes: Uint8Array): boolean {
    if (this.#sums === undefined) throw this.#refuse('data arrived before the reply header')
    let rest = bytes
    if (this.#carry !== undefined) {
      const joined = new Uint8Array(this.#carry.length + rest.length)
      joined.set(this.#carry)
      joined.set(rest, this.#carry.length)
      rest = joined
      this.#carry = undefined
    }
    if (this.#at + rest.length > this.#end) throw this.#refuse('more data arrived than the reply header announced')
    const isLast = this.#at + rest.length === this.#end
    const checked = isLast ? rest.length : rest.length - (rest.length % limits.blockBytes)
    const blocks = checked === rest.length ? rest : rest.subarray(0, checked)
    const bad = firstBadBlock(this.#sumInto, blocks, this.#at / limits.blockBytes, this.#sums)
    if (bad !== undefined) throw this.#refuse(`block ${bad} does not match its sum`)
    this.#pass(blocks)
    if (checked < rest.length) this.#carry = rest.slice(checked)
    return this.#at >= this.#end
  }

  /** Delivers the requested part of verified bytes that start at `#at`. */
  #pass(verified: Uint8Array): void {
    const from = Math.max(this.#wanted - this.#at, 0)
    const to = Math.min(this.#to - this.#at, verified.length)
    this.#at += verified.length
    if (from >= to) return
    this.#wanted += to - from
    this.#give(verified.subarray(from, to))
  }
}
