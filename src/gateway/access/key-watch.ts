/**
 * Checks the key of a request again while its bytes flow, so that a revocation ends the transfer.
 *
 * Only a refusal ends it. An outage of the meta nodes does not, and neither does the key's expiry, as on Amazon S3.
 */

import { withTimeout } from '../../base/async/timeout.ts'
import { S3Error } from '../../core/s3/errors.ts'
import type { Clock } from '../../ports/clock.ts'

const everyMs = 1000
/** A slower lookup goes on beside the transfer. */
const waitMs = 250
/** The meta nodes may see the expiry this much sooner, and their refusal does not always say why. */
const skewMs = 5000

export class KeyWatch {
  readonly #clock: Clock
  readonly #expiresMs: number
  readonly #lookUp: () => Promise<unknown>
  #dueMs: number
  #refusal: S3Error | undefined

  /** `lookUp` rejects with an S3Error below 500 if the key no longer signs. */
  constructor(clock: Clock, expiresMs: number, lookUp: () => Promise<unknown>) {
    this.#clock = clock
    this.#expiresMs = expiresMs
    this.#lookUp = lookUp
    this.#dueMs = clock.monotonicMs() + everyMs
  }

  /** Call it before each piece. Most calls need no promise. */
  check(): Promise<void> | undefined {
    if (this.#refusal !== undefined) return Promise.reject(this.#refusal)
    return this.#clock.monotonicMs() < this.#dueMs ? undefined : this.#checkNow()
  }

  async #checkNow(): Promise<void> {
    this.#dueMs = Number.POSITIVE_INFINITY
    await withTimeout(this.#clock, waitMs, this.#ask(), () => undefined)
    if (this.#refusal !== undefined) throw this.#refusal
  }

  async #ask(): Promise<void> {
    try {
      await this.#lookUp()
    } catch (error) {
      if (this.#clock.wallMs() >= this.#expiresMs - skewMs) return
      if (error instanceof S3Error && error.status < 500) this.#refusal = error
    }
    this.#dueMs = this.#clock.monotonicMs() + everyMs
  }
}
