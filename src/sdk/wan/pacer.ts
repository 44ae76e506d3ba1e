/**
 * A token bucket for one direction of a link. Bulk transfers wait for their bytes with `take`. All traffic is reported
 * to `record`, and bytes that were not taken first delay the next transfer.
 *
 * Invariant: a transfer starts only when the rate has covered all earlier bytes.
 */

import { WaitQueue } from '../../base/async/wait-queue.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import { abortReason } from '../call/scope.ts'

/** Unused rate is kept for this long, so that late timers do not lower the rate. */
const burstMs = 50

export class Pacer {
  readonly #clock: Clock
  readonly #bytesPerMs: number
  readonly #waiting = new WaitQueue((bytes) => this.#tryTake(bytes), abortReason)
  #timer: Timer | undefined
  #paidToMs = Number.NEGATIVE_INFINITY
  /** Bytes that were taken and are not recorded yet. */
  #prepaid = 0
  #lastTaken = 0

  /** A rate of 0 means no limit. */
  constructor(clock: Clock, bytesPerSecond: number) {
    this.#clock = clock
    this.#bytesPerMs = bytesPerSecond === 0 ? Number.POSITIVE_INFINITY : bytesPerSecond / 1000
  }

  get isLimited(): boolean {
    return Number.isFinite(this.#bytesPerMs)
  }

  /** True while the rate has yet to cover bytes that were recorded without being taken. */
  get isOverdrawn(): boolean {
    return this.#paidToMs - this.#lastTaken / this.#bytesPerMs > this.#clock.monotonicMs()
  }

  bytesIn(durationMs: number): number {
    return Math.floor(this.#bytesPerMs * durationMs)
  }

  /** Callers are served in order. Rejects with the signal's reason. */
  async take(bytes: number, signal: AbortSignal): Promise<void> {
    try {
      await this.#waiting.acquire(bytes, signal)
    } finally {
      if (this.#waiting.length === 0) this.#timer?.cancel()
    }
  }

  record(bytes: number): void {
    if (bytes > this.#prepaid) this.#pay(bytes - this.#prepaid)
    this.#prepaid = Math.max(0, this.#prepaid - bytes)
  }

  #pay(bytes: number): void {
    this.#paidToMs = Math.max(this.#paidToMs, this.#clock.monotonicMs() - burstMs) + bytes / this.#bytesPerMs
  }

  #tryTake(bytes: number): true | undefined {
    const waitMs = this.#paidToMs - this.#clock.monotonicMs()
    if (waitMs > 0) {
      this.#timer?.cancel()
      this.#timer = this.#clock.after(Math.ceil(waitMs), () => this.#waiting.serve())
      return undefined
    }
    this.#pay(bytes)
    this.#prepaid += bytes
    this.#lastTaken = bytes
    return true
  }
}
