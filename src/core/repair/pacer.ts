/**
 * A rate limiter for whole chunks. After each chunk it closes for as long as that chunk takes at the rate.
 * In any interval, at most `rate` times its length, plus one chunk, gets through.
 */
export class Pacer {
  #rate: number
  #openMs = 0

  constructor(rate: number) {
    this.#rate = rate
  }

  /** Bytes per second. Infinite: no limit. */
  get rate(): number {
    return this.#rate
  }

  /** Rescales the outstanding debt to the new rate. */
  setRate(rate: number, nowMs: number): void {
    if (rate !== this.#rate && this.#openMs > nowMs) this.#openMs = nowMs + ((this.#openMs - nowMs) * this.#rate) / rate
    this.#rate = rate
  }

  /** When the pacer next opens. */
  get openMs(): number {
    return this.#openMs
  }

  isOpen(nowMs: number): boolean {
    return this.#openMs <= nowMs
  }

  /** Charges bytes, even while closed. A negative amount is a refund. */
  charge(bytes: number, nowMs: number): void {
    if (this.rate === Number.POSITIVE_INFINITY) return
    this.#openMs = Math.max(this.#openMs, nowMs) + (bytes * 1000) / this.rate
  }

  /** Charges an urgent copy. It blocks others for its own duration, but accumulates no debt. */
  overrun(bytes: number, nowMs: number): void {
    this.#openMs = Math.max(this.#openMs, nowMs + (bytes * 1000) / this.#rate)
  }
}
