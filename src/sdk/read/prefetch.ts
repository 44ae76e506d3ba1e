/**
 * Reads a small chunk while the meta leader is still confirming which version of its object is current.
 *
 * Invariants: the bytes are verified as in any read. They are delivered only for the chunk that the confirmed answer
 * names. A failure is never reported: the read then starts again in the usual way.
 */

import { LightSignal } from '../../base/async/light-signal.ts'
import { equalBytes } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { withSignal } from '../call/scope.ts'
import { type ReadDeps, readMember } from './chunk-read.ts'
import { type LocatedChunk, locationsOf } from './read-failures.ts'

const unneeded = new StoreError('CANCELLED', 'the prefetched chunk is not needed')
/** Each replica is tried once, so a prefetch that is never used ends by itself. */
const oneRound = { late: (): void => undefined, damaged: false }

export class Prefetch {
  readonly #chunk: LocatedChunk
  readonly #stop = new LightSignal()
  readonly #pieces: Uint8Array[] = []
  /** Resolves to false after a failure. Undefined once it was used or cancelled. */
  #isRead: Promise<boolean> | undefined

  private constructor(deps: ReadDeps, chunk: LocatedChunk) {
    this.#chunk = chunk
    const give = (piece: Uint8Array): void => void this.#pieces.push(piece)
    this.#isRead = readMember(
      deps,
      { chunk, from: 0, to: chunk.length, give, signal: this.#stop.signal },
      oneRound,
    ).then(
      () => true,
      () => false,
    )
  }

  /** Undefined unless `chunks` is one small chunk. A member of a stripe needs the usual read, which can decode. */
  static of(deps: ReadDeps, chunks: readonly LocatedChunk[]): Prefetch | undefined {
    const chunk = chunks.length === 1 ? chunks[0] : undefined
    if (chunk === undefined || chunk.length > limits.blockBytes) return undefined
    return locationsOf(chunk).stripe === undefined ? new Prefetch(deps, chunk) : undefined
  }

  /** Cancels the prefetch unless it reads the first chunk of the confirmed version. Call it before `deliver`. */
  confirm(chunks: readonly LocatedChunk[]): void {
    const chunk = chunks.length === 1 ? chunks[0] : undefined
    if (chunk?.id === this.#chunk.id && equalBytes(chunk.root, this.#chunk.root)) return
    this.#isRead = undefined
    this.#stop.abort(unneeded)
  }

  /** Passes the whole chunk to `give`, once. False if it has passed nothing. */
  async deliver(give: (piece: Uint8Array) => void, signal: AbortSignal): Promise<boolean> {
    const isRead = this.#isRead
    this.#isRead = undefined
    if (isRead === undefined || !(await withSignal(isRead, signal))) return false
    for (const piece of this.#pieces.splice(0)) give(piece)
    return true
  }
}
