/** Logs per-request events at a few lines a second at most. The next line reports how many were dropped. */

import type { Clock } from '../ports/clock.ts'
import type { Log, LogFields } from '../ports/log.ts'

/** A request that takes longer is logged. */
export const slowMs = 1000
const windowMs = 1000
const linesMax = 5

export class RateLimitedLog {
  readonly #log: Log
  readonly #clock: Pick<Clock, 'monotonicMs'>
  #windowMs = Number.NEGATIVE_INFINITY
  #lines = 0
  #leftOut = 0

  constructor(log: Log, clock: Pick<Clock, 'monotonicMs'>) {
    this.#log = log
    this.#clock = clock
  }

  info(event: string, fields: LogFields): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#windowMs >= windowMs) {
      this.#windowMs = nowMs
      this.#lines = 0
    }
    if (++this.#lines > linesMax) {
      this.#leftOut++
      return
    }
    this.#log.info(event, this.#leftOut === 0 ? fields : { ...fields, leftOut: this.#leftOut })
    this.#leftOut = 0
  }
}
