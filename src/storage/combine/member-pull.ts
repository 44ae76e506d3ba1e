/**
 * One pull of a stripe member from one address, from a given block to its end.
 *
 * The stream is never paused: a combine that waits for one source would otherwise hold the send budget of all others.
 * The caller has reserved memory for the whole member instead. The header is verified here, the blocks by the caller.
 */

import { asStoreError, StoreError } from '../../model/errors.ts'
import { formatChunkId } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import { pieceMemory } from '../../wire/byte-pool.ts'
import type { holdfast } from '../../wire/messages.ts'
import { checkSums, type Place, refusalOf, sourceTimeoutMs } from '../copy/copy-order.ts'
import type { PullStream, PullStreams } from '../copy/pull-streams.ts'
import type { Member } from './combine-order.ts'

export interface PullParts {
  readonly env: Env
  readonly streams: PullStreams
}

export class MemberPull {
  /** The member's block checksums, which match its root. Present before the first block. */
  sums: Uint8Array | undefined
  readonly #parts: PullParts
  readonly #member: Member
  readonly #place: Place
  readonly #doing: string
  readonly #pieces: Uint8Array[] = []
  /** The offsets in the member between which `pieces` lie. */
  #from: number
  #to: number
  /** Undefined once the reply is complete or has failed. */
  #stream: PullStream | undefined
  #timer: Timer | undefined
  #error: StoreError | undefined
  #wake: (() => void) | undefined

  constructor(parts: PullParts, member: Member, place: Place, from: number) {
    this.#parts = parts
    this.#member = member
    this.#place = place
    this.#doing = `read chunk ${formatChunkId(member.chunk)} from ${place.address}`
    this.#from = from
    this.#to = from
    this.#ask(parts.streams.take(place.address))
  }

  /** False if the block at `at` lies before what this pull still has. */
  reaches(at: number): boolean {
    return at >= this.#from
  }

  /** The unverified block at `at`. It is valid until the next call, which may release all blocks before its own. */
  async block(at: number): Promise<Uint8Array> {
    while (this.#to <= at) {
      if (this.#error !== undefined) throw this.#error
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    for (;;) {
      const piece = this.#pieces[0]
      if (piece === undefined) throw new StoreError('CANCELLED', `${this.#doing}: the pull was closed`)
      const offset = at - this.#from
      if (offset < piece.length) return piece.subarray(offset, offset + limits.blockBytes)
      this.#pieces.shift()
      this.#from += piece.length
      pieceMemory.giveBack(piece)
    }
  }

  /** Makes a waiting `block` fail. Blocks that were handed out stay valid. */
  cancel(): void {
    this.#fail(new StoreError('CANCELLED', `${this.#doing}: the pull was cancelled`))
  }

  close(): void {
    this.cancel()
    for (const piece of this.#pieces.splice(0)) pieceMemory.giveBack(piece)
  }

  #ask(stream: PullStream): void {
    this.#stream = stream
    this.#watch(stream)
    const events = {
      message: (reply: holdfast.v1.ChunkReply): void => this.#receive(reply),
      closed: (error: StoreError | undefined): void => {
        if (this.#stream !== stream) return
        // The source may have closed the stream while it was idle, so retry on a new one.
        if (stream.mayBeStale) this.#ask(this.#parts.streams.take(this.#place.address, true))
        else this.#fail(error ?? new StoreError('UNAVAILABLE', `${this.#doing}: the stream ended early`))
      },
    }
    stream.get(this.#member.chunk, this.#place.source, events, this.#from)
  }

  /** Any bytes count as progress, because between sites one frame may take longer than the timeout. */
  #watch(stream: PullStream): void {
    const [{ receivedBytes }, to] = [stream, this.#to]
    this.#timer?.cancel()
    this.#timer = this.#parts.env.clock.after(sourceTimeoutMs, () => {
      if (stream.receivedBytes > receivedBytes || this.#to > to) this.#watch(stream)
      else this.#fail(new StoreError('TIMEOUT', `${this.#doing}: no data received for ${sourceTimeoutMs} ms`))
    })
  }

  #receive({ failure, getBegin, getData }: holdfast.v1.ChunkReply): void {
    if (this.#stream === undefined) return
    try {
      if (failure) {
        const { error, isReusable } = refusalOf(this.#doing, this.#place.address, failure)
        this.#fail(error, isReusable)
      } else if (getBegin) {
        checkSums(this.#parts.env, this.#member, getBegin, this.#to, this.#member.length - this.#to)
        this.sums = new Uint8Array(getBegin.blockSums)
      } else if (getData) this.#take(getData.data)
    } catch (error) {
      this.#fail(asStoreError(error, this.#doing))
    }
  }

  #take(piece: Uint8Array): void {
    const left = this.#member.length - this.#to
    const isWholeBlocks = piece.length > 0 && piece.length < left && piece.length % limits.blockBytes === 0
    if (this.sums === undefined || !(isWholeBlocks || piece.length === left)) {
      throw new StoreError('CORRUPT', `${this.#doing}: the source's answer does not fit the chunk`)
    }
    this.#pieces.push(piece)
    this.#to += piece.length
    if (piece.length === left) this.#end(true)
    this.#wake?.()
  }

  #fail(error: StoreError, isReusable = false): void {
    this.#error ??= error
    this.#end(isReusable)
    this.#wake?.()
  }

  #end(isReusable: boolean): void {
    const stream = this.#stream
    this.#stream = undefined
    this.#timer?.cancel()
    if (stream !== undefined && isReusable) this.#parts.streams.giveBack(stream)
    else stream?.destroy()
  }
}
