/**
 * Reads the blocks of one stripe member from its sources. Invariant: every block that it returns matches the root.
 *
 * An intact replica is pulled as a stream. A damaged one is asked block by block, as in copy/block-salvage.ts, because
 * a bad block costs only that block.
 */

import { firstBadBlock } from '../../core/chunk/sums.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { formatChunkId } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'
import { readBlock } from '../copy/block-salvage.ts'
import { lacksReplica, type Place, placesOf } from '../copy/copy-order.ts'
import type { Member } from './combine-order.ts'
import { MemberPull, type PullParts } from './member-pull.ts'

export class MemberReader {
  readonly member: Member
  /** The member's block checksums, once a source has sent them. They match its root. */
  sums: Uint8Array | undefined
  /** Why a source has no intact replica, if one has none. */
  lacking: StoreError | undefined
  /** The last failure of a source. */
  failure: StoreError | undefined
  readonly #parts: PullParts
  readonly #signal: AbortSignal
  /** Places that are presumed intact, best first. */
  readonly #intact: Place[]
  readonly #damaged: Set<Place>
  #pull: MemberPull | undefined

  constructor(parts: PullParts, member: Member, signal: AbortSignal) {
    this.member = member
    this.#parts = parts
    this.#signal = signal
    const places = placesOf(member.sources)
    this.#intact = member.lastResort ? [] : places
    this.#damaged = new Set(member.lastResort ? places : [])
  }

  get hasIntactSource(): boolean {
    return this.#intact.length > 0
  }

  /** The block at `at` of an intact replica, valid until the next call. Undefined if no such replica is left. */
  async block(at: number): Promise<Uint8Array | undefined> {
    for (let place = this.#intact[0]; place !== undefined && !this.#signal.aborted; place = this.#intact[0]) {
      if (this.#pull?.reaches(at) === false) this.close()
      const pull = (this.#pull ??= new MemberPull(this.#parts, this.member, place, at))
      try {
        const block = await pull.block(at)
        this.sums ??= pull.sums
        if (this.#matches(block, at)) return block
        throw new StoreError('CORRUPT', `read chunk ${formatChunkId(this.member.chunk)}: the source sent a bad block`)
      } catch (error) {
        if (!this.#signal.aborted) this.#giveUp(place, asStoreError(error, 'read a member'))
      }
    }
    return undefined
  }

  /** The block at `at` of a damaged replica, if one has that block intact. */
  async salvage(at: number): Promise<Uint8Array | undefined> {
    for (const place of this.#damaged) {
      const asked = new Set([place])
      const found = await readBlock(this.#parts.env, this.member, asked, at, this.#signal)
      if (asked.size === 0) this.#damaged.delete(place)
      if (found === undefined) continue
      this.sums ??= new Uint8Array(found.begin.blockSums)
      if (this.#matches(found.data, at)) return found.data
    }
    return undefined
  }

  /** Makes a waiting `block` return, after the signal has aborted. */
  cancel(): void {
    this.#pull?.cancel()
  }

  /** Ends the current pull and releases its blocks. */
  close(): void {
    this.#pull?.close()
    this.#pull = undefined
  }

  #matches(block: Uint8Array, at: number): boolean {
    if (this.sums === undefined || block.length !== Math.min(limits.blockBytes, this.member.length - at)) return false
    const { hasher } = this.#parts.env
    return firstBadBlock(hasher.sumInto.bind(hasher), block, at / limits.blockBytes, this.sums) === undefined
  }

  #giveUp(place: Place, error: StoreError): void {
    this.close()
    this.#intact.shift()
    this.failure = error
    if (lacksReplica(error.code)) {
      this.lacking = error
      // A quarantined replica answers NOT_FOUND, so this place may still have good blocks.
      this.#damaged.add(place)
    }
    const { source, address } = place
    const fields = { chunk: this.member.chunk, node: source.node, address, code: error.code, reason: error.message }
    this.#parts.env.log.info('combine source failed', fields)
  }
}
