/**
 * Reads one range from enough members of a stripe. A member that fails or is late is replaced by a further one.
 *
 * Invariants: each member is asked at most once, and its bytes are verified against its own root. No read is left
 * running at the end.
 */

import { LightSignal } from '../../../base/async/light-signal.ts'
import { onAbort } from '../../../base/async/on-abort.ts'
import { emptyBytes } from '../../../base/bytes.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import { pieceMemory } from '../../../wire/byte-pool.ts'
import { abortReason, throwIfAborted } from '../../call/scope.ts'
import type { Target } from '../../transport/target.ts'
import { type ReadDeps, readMember } from '../chunk-read.ts'
import { isTransient, type LocatedChunk, locationsOf } from '../read-failures.ts'
import type { LocatedStripe } from './lookup.ts'

/** Members are named by their positions in the stripe. */
export interface GatherPlan {
  readonly stripe: LocatedStripe
  /** The range in each member. A shorter member contributes what it has. */
  readonly from: number
  readonly to: number
  /** The members that may be read. */
  readonly among: readonly number[]
  /** Any `needed` members are enough, and so are all of `wanted` unless it is empty. */
  readonly needed: number
  readonly wanted: readonly number[]
  /** Disks that have just failed the caller or kept it waiting. */
  readonly avoided: readonly number[]
  /** Also asks for the intact blocks of replicas that their nodes have quarantined. */
  readonly damaged: boolean
}

export interface Gathered {
  readonly isEnough: boolean
  /** The buffers are from `pieceMemory`, and belong to the caller. */
  readonly found: ReadonlyMap<number, Uint8Array>
  readonly failures: ReadonlyMap<number, StoreError>
}

/** How promising a member is. Lower is better. */
const ranks = { good: 0, slow: 1, suspect: 2, away: 3 } as const

/** Rejects only with the signal's reason. */
export function gather(deps: ReadDeps, plan: GatherPlan, signal: AbortSignal): Promise<Gathered> {
  return new Promise((resolve, reject) => {
    throwIfAborted(signal)
    new Gather(deps, plan, signal, resolve, reject).step()
  })
}

/** Joins consecutive pieces and returns them to the pool. */
export function joined(pieces: readonly Uint8Array[]): Uint8Array {
  if (pieces.length <= 1) return pieces[0] ?? emptyBytes
  const whole = pieceMemory.take(pieces.reduce((sum, { length }) => sum + length, 0))
  let at = 0
  for (const piece of pieces) {
    whole.set(piece, at)
    at += piece.length
  }
  for (const piece of pieces) pieceMemory.giveBack(piece)
  return whole
}

class Gather {
  readonly #deps: ReadDeps
  readonly #plan: GatherPlan
  readonly #resolve: (gathered: Gathered) => void
  readonly #stop = new LightSignal()
  readonly #stopListening: () => void
  readonly #found = new Map<number, Uint8Array>()
  readonly #failures = new Map<number, StoreError>()
  readonly #untried = new Set<number>()
  /** The reads in progress. A late one goes on, but is not counted on. */
  readonly #onTime = new Set<number>()
  readonly #late = new Set<number>()
  #over = false

  constructor(
    deps: ReadDeps,
    plan: GatherPlan,
    signal: AbortSignal,
    resolve: (gathered: Gathered) => void,
    reject: (error: StoreError) => void,
  ) {
    this.#deps = deps
    this.#plan = plan
    this.#resolve = resolve
    for (const position of plan.among) {
      // A member counts as padded with zeros, so beyond its end it is known even if it is lost.
      if (this.#member(position).length <= plan.from) this.#found.set(position, emptyBytes)
      else this.#untried.add(position)
    }
    this.#stopListening = onAbort(signal, () => {
      this.#end()
      reject(abortReason(signal))
    })
  }

  #member(position: number): LocatedChunk {
    return this.#plan.stripe.members[position] as LocatedChunk
  }

  #rank(position: number): number {
    const { choice } = this.#deps.streams.readPolicy
    const { avoided, stripe } = this.#plan
    const near = locationsOf(this.#member(position)).candidates.filter((candidate) => !choice.isAway(candidate))
    if (near.length === 0) return ranks.away
    if (stripe.suspects.has(position) || near.every(({ target }) => avoided.includes(target.disk))) return ranks.suspect
    return near.some((candidate) => choice.isGood(candidate)) ? ranks.good : ranks.slow
  }

  /** Starts the reads that are needed now, or ends. */
  step(): void {
    if (this.#over) return
    const { wanted, needed } = this.#plan
    const found = this.#found
    const allWanted = (holds: (position: number) => boolean): boolean => wanted.length > 0 && wanted.every(holds)
    const isEnough = found.size >= needed || allWanted((position) => found.has(position))
    if (!isEnough) {
      for (const position of wanted) {
        if (this.#untried.has(position) && this.#rank(position) <= ranks.slow) this.#read(position)
      }
      if (!allWanted((position) => found.has(position) || this.#onTime.has(position))) this.#readFurther()
      if (this.#onTime.size + this.#late.size > 0) return
    }
    this.#end()
    this.#resolve({ isEnough, found, failures: this.#failures })
  }

  #readFurther(): void {
    const lacking = this.#plan.needed - this.#found.size - this.#onTime.size
    if (lacking <= 0) return
    const best = [...this.#untried].sort((a, b) => this.#rank(a) - this.#rank(b))
    for (const position of best.slice(0, lacking)) this.#read(position)
  }

  #read(position: number): void {
    const { from, to, damaged, stripe } = this.#plan
    const chunk = this.#member(position)
    const pieces: Uint8Array[] = []
    this.#untried.delete(position)
    this.#onTime.add(position)
    const late = (target: Target, lateMs: number): void => {
      if (!this.#onTime.has(position) || this.#untried.size === 0) return
      if (!this.#deps.streams.readPolicy.mayDecode(target, lateMs, 1)) return
      this.#onTime.delete(position)
      this.#late.add(position)
      this.step()
    }
    const settle = (error: StoreError | undefined): void => {
      if (this.#over) return
      this.#onTime.delete(position)
      this.#late.delete(position)
      if (error === undefined) this.#found.set(position, joined(pieces))
      else this.#failures.set(position, error)
      if (error !== undefined && !isTransient(error)) stripe.suspects.add(position)
      this.step()
    }
    const give = (piece: Uint8Array): void => void pieces.push(piece)
    const range = { chunk, from, to: Math.min(to, chunk.length), give, signal: this.#stop.signal }
    readMember(this.#deps, range, { late, damaged }).then(
      () => settle(undefined),
      (error: unknown) => settle(asStoreError(error, 'read a member of a stripe')),
    )
  }

  #end(): void {
    this.#over = true
    this.#stopListening()
    if (this.#onTime.size + this.#late.size === 0) return
    this.#stop.abort(new StoreError('CANCELLED', 'the member of the stripe is no longer needed'))
  }
}
