/** A chunk's share of the upload budget and its buffer, from before it is sent until its last target is done with it. */

import type { ByteBudget } from '../call/byte-budget.ts'
import type { Piece } from './body.ts'

/** Minimum budget charge per chunk, which also limits per-chunk overhead. */
const chargeMin = 16 * 1024

export interface HeldDeps {
  /** Bytes of chunks in flight, across all uploads. */
  readonly budget: ByteBudget
  /** Bytes of chunks that wait only for stragglers, across all uploads. */
  readonly stragglers: ByteBudget
}

export class HeldChunk {
  /** A target ended without an answer, so its stream may still read the buffer. */
  isTainted = false
  readonly #deps: HeldDeps
  readonly #charge: number
  readonly #lateCharge: number
  readonly #piece: Piece | undefined
  #isStraggling = false

  /** `part` is the charge for each byte. */
  constructor(deps: HeldDeps, length: number, part = 1, piece?: Piece) {
    this.#deps = deps
    this.#charge = Math.max(Math.ceil(length * part), chargeMin)
    this.#lateCharge = Math.max(length, chargeMin)
    this.#piece = piece
  }

  /** Call `release` once, if this resolves. */
  take(signal: AbortSignal): Promise<unknown> {
    return this.#deps.budget.take(this.#charge, signal)
  }

  /** Slow replicas move to the straggler budget, which frees room for new chunks. If that is full, repair creates them. */
  readonly keepStragglers = (): boolean => {
    if (this.#isStraggling) return true
    this.#isStraggling = this.#deps.stragglers.tryTake(this.#lateCharge)
    if (this.#isStraggling) this.#deps.budget.release(this.#charge)
    return this.#isStraggling
  }

  release(isTainted = false): void {
    if (this.#isStraggling) this.#deps.stragglers.release(this.#lateCharge)
    else this.#deps.budget.release(this.#charge)
    if (!isTainted && !this.isTainted) this.#piece?.recycle()
  }
}
