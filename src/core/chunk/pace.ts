/**
 * Rate limit for a disk's background work: a token bucket in bytes that yields to clients.
 *
 * An idle disk gets the full rate, a busy one a quarter, and one with clearly raised client latency a sixteenth. A disk
 * that is low on space always gets the full rate, because clients need the space.
 * Invariant: in any time t, at most burst + rate * t bytes pass.
 */

/** A disk is idle after this long without a client operation. */
const idleAfterMs = 1000
/** Bucket size, as time at the full rate. */
const burstMs = 250
const busyPart = 1 / 4
const slowPart = 1 / 16
/** Clients count as slowed when their recent latency is this multiple of the usual one. */
const slowFactor = 2

export class BackgroundThrottle {
  readonly #rate: number
  #tokens: number
  #filledMs: number
  #clientMs: number
  #recentMs = 0
  #usualMs = 0

  /** `rate` in bytes a second. */
  constructor(rate: number, nowMs: number) {
    this.#rate = rate
    this.#tokens = this.#burst
    this.#filledMs = nowMs
    // Assume a busy disk: clients reconnect right after a start.
    this.#clientMs = nowMs
  }

  get #burst(): number {
    return (this.#rate * burstMs) / 1000
  }

  /** Records the start or end of a client operation. */
  recordActivity(nowMs: number): void {
    this.#clientMs = nowMs
  }

  /** Records the latency of a client write. */
  recordLatency(ms: number): void {
    if (this.#usualMs === 0) this.#usualMs = ms
    this.#recentMs += (ms - this.#recentMs) / 8
    // The baseline falls quickly and rises slowly.
    this.#usualMs += (ms - this.#usualMs) / (ms < this.#usualMs ? 16 : 512)
  }

  /** Time since the last client operation. */
  quietMs(nowMs: number): number {
    return nowMs - this.#clientMs
  }

  /** Part of the rate that is allowed now. */
  part(nowMs: number, pressed: boolean): number {
    if (pressed || this.quietMs(nowMs) >= idleAfterMs) return 1
    return this.#recentMs > this.#usualMs * slowFactor ? slowPart : busyPart
  }

  /** Takes `bytes` tokens and returns how long to wait before the work. The wait pays off any overdraft. */
  take(bytes: number, nowMs: number, pressed: boolean): number {
    const rate = this.#rate * this.part(nowMs, pressed)
    this.#tokens = Math.min(this.#burst, this.#tokens + ((nowMs - this.#filledMs) * rate) / 1000)
    this.#filledMs = nowMs
    this.#tokens -= bytes
    return this.#tokens >= 0 ? 0 : Math.ceil((-this.#tokens * 1000) / rate)
  }
}
