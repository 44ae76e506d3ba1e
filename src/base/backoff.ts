/** Capped exponential backoff with jitter. The caller supplies the randomness, so the simulator stays deterministic. */

export interface BackoffOptions {
  readonly firstMs: number
  readonly maxMs: number
}

export class Backoff {
  readonly #options: BackoffOptions
  #failures = 0

  constructor(options: BackoffOptions) {
    this.#options = options
  }

  /** The next delay in milliseconds: between half and all of the doubled one. `unit` is a number in [0, 1). */
  next(unit: number): number {
    const { firstMs, maxMs } = this.#options
    const full = Math.min(maxMs, firstMs * 2 ** Math.min(this.#failures, 30))
    this.#failures += 1
    return full / 2 + (full / 2) * unit
  }

  reset(): void {
    this.#failures = 0
  }
}
