/**
 * Reads a small chunk while the meta leader is still confirming which version of its object is current. The chunk
 * comes from the client's last lookup of the object, or from a reply that the leader sends before its read barrier.
 *
 * Invariants: the bytes are verified as in any read. They are delivered only for the chunk that the confirmed answer
 * names. A failure is never reported: the read then starts again in the usual way.
 */

import { LightSignal } from '../../base/async/light-signal.ts'
import { equalBytes } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { withSignal } from '../call/scope.ts'
import type { Trace } from '../call/trace.ts'
import { type ReadDeps, readMember } from './chunk-read.ts'
import { type ChunksReply, locateAll } from './chunk-source.ts'
import { type LocatedChunk, locationsOf } from './read-failures.ts'

const unneeded = new StoreError('CANCELLED', 'the prefetched chunk is not needed')
/** Each replica is tried once, so a prefetch that is never used ends by itself. */
const oneRound = { late: (): void => undefined, damaged: false }

interface EarlyRead {
  readonly chunk: LocatedChunk
  readonly stop: LightSignal
  /** Resolves to undefined after a failure. */
  readonly pieces: Promise<readonly Uint8Array[] | undefined>
}

export class Prefetch {
  readonly #deps: ReadDeps
  #read: EarlyRead | undefined

  constructor({ env, meta, streams, retryMs }: ReadDeps, trace: Trace) {
    this.#deps = { env, meta, streams, retryMs, trace }
  }

  /** Reads `chunks` if they are one small chunk. A member of a stripe needs the usual read, which can decode. */
  start(chunks: readonly LocatedChunk[]): void {
    this.keepFor(chunks)
    const chunk = chunks.length === 1 && this.#read === undefined ? chunks[0] : undefined
    if (chunk === undefined || chunk.length > limits.blockBytes || locationsOf(chunk).stripe !== undefined) return
    const stop = new LightSignal()
    const given: Uint8Array[] = []
    const give = (piece: Uint8Array): void => void given.push(piece)
    const range = { chunk, from: 0, to: chunk.length, give, signal: stop.signal }
    const pieces = readMember(this.#deps, range, oneRound).then(
      () => given,
      () => undefined,
    )
    this.#read = { chunk, stop, pieces }
  }

  /** The page names no manifest, so its capabilities cannot be renewed. */
  startUnconfirmed(page: ChunksReply): void {
    this.start(locateAll(this.#deps.env.clock, page, () => Promise.reject(unneeded)))
  }

  /** Cancels the read unless `chunks` are exactly its chunk. Call it with the confirmed version before `deliver`. */
  keepFor(chunks: readonly LocatedChunk[]): void {
    const read = this.#read
    const chunk = chunks.length === 1 ? chunks[0] : undefined
    if (read === undefined || (chunk?.id === read.chunk.id && equalBytes(chunk.root, read.chunk.root))) return
    this.#read = undefined
    read.stop.abort(unneeded)
  }

  /** Passes the whole chunk to `give`, once. False if it has passed nothing. */
  async deliver(give: (piece: Uint8Array) => void, signal: AbortSignal): Promise<boolean> {
    const read = this.#read
    this.#read = undefined
    const pieces = read && (await withSignal(read.pieces, signal))
    for (const piece of pieces ?? []) give(piece)
    return pieces !== undefined
  }
}
