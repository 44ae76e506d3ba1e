/** Measures a start against its limit. A start has many steps in a row, so the allowance for one wait would not cover it. */

import { observedDelayMs } from '../../base/delay/observed-delay.ts'
import { processClock } from '../../drivers/system/clock.ts'

/** While the host is slow, this share of the time counts. */
const slowShare = 0.1

export class StartTime {
  #seenMs = processClock.monotonicMs()
  #spentMs = 0

  /** Call it at each poll. */
  spentMs(): number {
    const passedMs = processClock.monotonicMs() - this.#seenMs
    this.#seenMs += passedMs
    this.#spentMs += observedDelayMs(processClock) > 0 ? slowShare * passedMs : passedMs
    return this.#spentMs
  }
}
