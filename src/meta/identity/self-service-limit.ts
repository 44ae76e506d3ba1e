/**
 * Limits how fast a user adds and enables its own keys. Ending a key makes every client and gateway renew its rights,
 * and each end needs such a call before it. So ending a key has no limit, and a thief cannot delay it.
 */

import { StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'

/** As many keys as a user can have. */
const burst = 100
const spacingMs = 5_000
const usersMax = 4_096

export class SelfServiceLimit {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  /** By the user's number: when a whole burst is allowed again. The least recently admitted first. */
  readonly #restedMs = new Map<number, number>()

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** Throws OVERLOADED. */
  admit(user: number): void {
    const nowMs = this.#clock.monotonicMs()
    const restedMs = Math.max(this.#restedMs.get(user) ?? nowMs, nowMs) + spacingMs
    const waitMs = restedMs - nowMs - burst * spacingMs
    if (waitMs > 0) {
      throw new StoreError(
        'OVERLOADED',
        'you add or enable keys too often: wait a few seconds, or use temporary keys',
        {
          details: { retryAfterMs: Math.ceil(waitMs) },
        },
      )
    }
    this.#restedMs.delete(user)
    this.#restedMs.set(user, restedMs)
    const [oldest] = this.#restedMs.keys()
    if (oldest !== undefined && this.#restedMs.size > usersMax) this.#restedMs.delete(oldest)
  }
}
