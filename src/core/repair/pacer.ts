/**
 * Lets bytes through at a rate, a whole chunk at a time: after each it is shut for as long as the chunk takes at that rate.
 * In any stretch of time at most `rate` times its length and one chunk get through.
 */
export class Pacer {
  #rate: number
  #openMs = 0

  constructor(rate: number) {
    this.#rate = rate
  }

  /** Bytes per second; infinite: no bound. */
  get rate(): number {
    return this.#rate
  }

  /** What is still owed takes its time at the new rate. */
  setRate(rate: number, nowMs: number): void {
    if (rate !== this.#rate && this.#openMs > nowMs) this.#openMs = nowMs + ((this.#openMs - nowMs) * this.#rate) / rate
    this.#rate = rate
  }

  /** From when on something may go through. */
  get openMs(): number {
    return this.#openMs
  }

  isOpen(nowMs: number): boolean {
    return this.#openMs <= nowMs
  }

  /** It went through, whether or not it was open. Less than nothing: a part of it did not after all. */
  charge(bytes: number, nowMs: number): void {
    if (this.rate === Number.POSITIVE_INFINITY) return
    this.#openMs = Math.max(this.#openMs, nowMs) + (bytes * 1000) / this.rate
  }

  /** It went through and could not have waited. Others wait while such go through, and no longer: they owe nothing for them. */
  overrun(bytes: number, nowMs: number): void {
    this.#openMs = Math.max(this.#openMs, nowMs + (bytes * 1000) / this.#rate)
  }
}
