/** A token bucket for each key, such as a user or a host. */

import { StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'

export interface Rate {
  /** The calls that a key may make at once. */
  readonly burst: number
  /** The time in which an empty bucket fills. */
  readonly refillMs: number
  /** While this many buckets are not full, further keys must wait. */
  readonly keysMax: number
}

/** Covers the rounding of a sum of fractions. */
const toleranceMs = 0.001

export class RateLimit {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #rate: Rate
  /** By key: the monotonic time at which its bucket is full again. */
  readonly #fullMs = new Map<string | number, number>()

  constructor(clock: Pick<Clock, 'monotonicMs'>, rate: Rate) {
    this.#clock = clock
    this.#rate = rate
  }

  /** The time until `key` has a token, or 0 if it has one. */
  waitMs(key: string | number): number {
    const { burst, refillMs, keysMax } = this.#rate
    const nowMs = this.#clock.monotonicMs()
    const fullMs = this.#fullMs.get(key)
    if (fullMs !== undefined) return Math.max(0, fullMs + refillMs / burst - nowMs - refillMs - toleranceMs)
    if (this.#fullMs.size < keysMax) return 0
    for (const [other, atMs] of this.#fullMs) if (atMs <= nowMs) this.#fullMs.delete(other)
    return this.#fullMs.size < keysMax ? 0 : refillMs / burst
  }

  /** Takes a token. False if there is none. */
  admits(key: string | number): boolean {
    if (this.waitMs(key) > 0) return false
    const nowMs = this.#clock.monotonicMs()
    this.#fullMs.set(key, Math.max(nowMs, this.#fullMs.get(key) ?? nowMs) + this.#rate.refillMs / this.#rate.burst)
    return true
  }
}

/** Takes a token from each limit, or takes none and throws OVERLOADED with `message`. */
export function admitOrThrow(message: string, ...limits: (readonly [RateLimit, key: string | number])[]): void {
  const retryAfterMs = Math.ceil(Math.max(...limits.map(([limit, key]) => limit.waitMs(key))))
  if (retryAfterMs > 0) throw new StoreError('OVERLOADED', message, { details: { retryAfterMs } })
  for (const [limit, key] of limits) limit.admits(key)
}
