/**
 * Lets one download fetch a degraded stripe once. The other data members are both the sources of a missing member and
 * wanted themselves, so they are read together, and the later ones are held until their turn.
 *
 * Sharing only saves work. Without budget, or after any failure, each chunk continues as an ordinary read.
 *
 * Invariant: held bytes count against the client's budget until they are delivered or the download ends.
 */

import { pieceMemory } from '../../../wire/byte-pool.ts'
import { throwIfAborted, limited } from '../../call/scope.ts'
import { readChunk, type ReadDeps } from '../chunk-read.ts'
import { type LocatedChunk, locationsOf } from '../read-failures.ts'
import { decode } from './decode.ts'
import { isAway } from './lookup.ts'
import type { StripeReads } from './stripe-reads.ts'

/** After this long without an answer from meta, the members that need no stripe go ahead. */
const lookupMs = 1_000

export interface MemberSlice {
  readonly chunk: LocatedChunk
  readonly from: number
  readonly to: number
  /** The later members of its stripe that the download wants in full. */
  mates?: readonly LocatedChunk[]
}

/** Sets `mates` on the slices of one manifest page. */
export function linkMates(slices: readonly MemberSlice[]): void {
  let later: Map<number, readonly LocatedChunk[]> | undefined
  for (const slice of slices.toReversed()) {
    const { chunk, from, to } = slice
    const { stripe } = locationsOf(chunk)
    if (stripe === undefined || from > 0 || to < chunk.length) continue
    later ??= new Map()
    const mates = (later.get(stripe) ?? []).filter(({ id }) => id !== chunk.id)
    if (mates.length > 0) slice.mates = mates
    later.set(stripe, [chunk, ...mates])
  }
}

/** The bytes of a member that have arrived and are not delivered yet. */
class HeldMember {
  readonly #pieces: Uint8Array[] = []
  #isOver = false
  #wake: (() => void) | undefined
  /** What it holds of the budget. */
  readonly bytes: number
  /** Resolves when the slices that were asked for so far have ended. */
  turn: Promise<void> = Promise.resolve()

  constructor(bytes: number) {
    this.bytes = bytes
  }

  push(piece: Uint8Array): void {
    this.#pieces.push(piece)
    this.#wake?.()
  }

  finish(): void {
    this.#isOver = true
    this.#wake?.()
  }

  /** Delivers the next `length` bytes, or fewer if the shared read has failed. Resolves to their number. */
  async deliver(length: number, give: (bytes: Uint8Array) => void, signal: AbortSignal): Promise<number> {
    let left = length
    while (left > 0) {
      throwIfAborted(signal)
      let piece = this.#pieces.shift()
      if (piece === undefined) {
        if (this.#isOver) break
        await new Promise<void>((resolve) => {
          this.#wake = resolve
        })
        continue
      }
      if (piece.length > left) {
        // A consumer may return a piece's whole buffer to the pool, so the two parts must not share one.
        this.#pieces.unshift(piece.subarray(left))
        const copy = pieceMemory.take(left)
        copy.set(piece.subarray(0, left))
        piece = copy
      }
      left -= piece.length
      give(piece)
    }
    return length - left
  }
}

export class SharedMembers {
  readonly #deps: ReadDeps
  readonly #stripes: StripeReads
  readonly #signal: AbortSignal
  readonly #held = new Map<LocatedChunk, HeldMember>()

  /** `signal` must abort if the download ends early. */
  constructor(deps: ReadDeps & { readonly stripes: StripeReads }, signal: AbortSignal) {
    this.#deps = deps
    this.#stripes = deps.stripes
    this.#signal = signal
  }

  /** Like `readChunk`. The slices of one chunk must be asked for in order. */
  read({ chunk, from, to, mates }: MemberSlice, give: (bytes: Uint8Array) => void): Promise<void> {
    if (mates !== undefined && from === 0 && !this.#held.has(chunk)) this.#share(chunk, mates, to < chunk.length)
    const held = this.#held.get(chunk)
    if (held === undefined) return readChunk(this.#deps, chunk, from, to, give, this.#signal)
    const reading = held.turn.then(() => this.#readHeld(held, { chunk, from, to }, give))
    held.turn = reading.catch(() => undefined)
    return reading
  }

  async #readHeld(
    held: HeldMember,
    { chunk, from, to }: MemberSlice,
    give: (bytes: Uint8Array) => void,
  ): Promise<void> {
    const at = from + (await held.deliver(to - from, give, this.#signal))
    if (at < to || to === chunk.length) this.#drop(chunk)
    if (at < to) await readChunk(this.#deps, chunk, at, to, give, this.#signal)
  }

  /** The caller has budget for the first chunk, unless it reads that in parts. */
  #share(first: LocatedChunk, mates: readonly LocatedChunk[], isInParts: boolean): void {
    const chunks = [first, ...mates]
    const { choice } = this.#deps.streams.readPolicy
    if (this.#signal.aborted || !chunks.some((chunk) => isAway(choice, chunk))) return
    if (mates.some((chunk) => this.#held.has(chunk))) return
    const members = chunks.map((chunk) => ({
      chunk,
      held: new HeldMember(chunk === first && !isInParts ? 0 : chunk.length),
    }))
    if (!this.#stripes.held.tryTake(members.reduce((sum, { held }) => sum + held.bytes, 0))) return
    for (const { chunk, held } of members) this.#held.set(chunk, held)
    const finish = (): void => {
      for (const { held } of members) held.finish()
    }
    // The ordinary reads that take over report a lasting failure.
    this.#fill(first, members).then(finish, finish)
  }

  async #fill(first: LocatedChunk, members: readonly { chunk: LocatedChunk; held: HeldMember }[]): Promise<void> {
    const { lookup, sources } = this.#stripes
    const callLimits = { signal: this.#signal, timeoutMs: lookupMs }
    const stripe = await limited(this.#deps.env.clock, callLimits, 'get', (signal) => lookup.find(first, signal))
    if (stripe === undefined || !members.every(({ chunk }) => stripe.members.some(({ id }) => id === chunk.id))) return
    const outputs = members.map(({ chunk, held }) => ({ chunk, give: (piece: Uint8Array) => held.push(piece) }))
    const to = Math.max(...members.map(({ chunk }) => chunk.length))
    await decode(this.#deps, sources, { stripe, outputs, from: 0, to, avoided: [] }, this.#signal)
  }

  #drop(chunk: LocatedChunk): void {
    const held = this.#held.get(chunk)
    if (held === undefined) return
    this.#held.delete(chunk)
    this.#stripes.held.release(held.bytes)
  }

  close(): void {
    for (const chunk of this.#held.keys()) this.#drop(chunk)
  }
}
