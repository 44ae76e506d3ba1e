/**
 * Retry delays: exponential backoff with full jitter, and a token budget shared by a client's calls. A retry costs one
 * token and a success returns a tenth. Without tokens, retries use the longest delay, which prevents a retry storm.
 */

import type { Entropy } from '../../ports/entropy.ts'

const baseMs = 20
const capMs = 1000
const tokensMax = 200
const tokensPerSuccess = 0.1

export class RetryPolicy {
  readonly #entropy: Entropy
  #tokens = tokensMax

  constructor(entropy: Entropy) {
    this.#entropy = entropy
  }

  succeeded(): void {
    this.#tokens = Math.min(tokensMax, this.#tokens + tokensPerSuccess)
  }

  /**
   * Delay before retry number `attempt` (from 1). `floorMs` is the server's requested minimum; jitter is added to it.
   */
  delayMs(attempt: number, floorMs = 0): number {
    const spent = this.#tokens < 1
    if (!spent) this.#tokens -= 1
    const ceilingMs = spent ? capMs : Math.min(capMs, baseMs * 2 ** Math.min(attempt, 16))
    const jittered = spent ? capMs / 2 + (this.#entropy.unit() * capMs) / 2 : this.#entropy.unit() * ceilingMs
    return floorMs === 0 ? jittered : floorMs + this.#entropy.unit() * Math.max(floorMs, jittered)
  }
}
