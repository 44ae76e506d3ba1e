/** Limits the rate of token exchanges. Each costs the leader a signature check, and needs no credential. */

import { StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'

const windowMs = 1_000
const perHost = 50
/** Even if all wait for a silent provider, they take fewer than half of the node's places for calls. */
const overall = 300

export class ExchangeLimit {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #counts = new Map<string, number>()
  #total = 0
  #windowEndMs = Number.NEGATIVE_INFINITY

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** Throws OVERLOADED. */
  admit(host: string): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs >= this.#windowEndMs) {
      this.#counts.clear()
      this.#total = 0
      this.#windowEndMs = nowMs + windowMs
    }
    const count = this.#counts.get(host) ?? 0
    if (count >= perHost || this.#total >= overall) {
      throw new StoreError('OVERLOADED', 'too many web identity tokens arrive: try again in a second', {
        details: { retryAfterMs: Math.ceil(this.#windowEndMs - nowMs) },
      })
    }
    this.#counts.set(host, count + 1)
    this.#total++
  }
}
