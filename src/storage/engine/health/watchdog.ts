/**
 * Fails a disk that shows no sign of work after its probe is due, whether the probe hangs or never starts.
 *
 * Invariant: time in which the process did not run is not counted, so a paused or starved host fails no disk.
 */

import { probeShareOfTimeout } from '../../../core/health/disk.ts'
import type { Clock, Timer } from '../../../ports/clock.ts'
import type { DiskGate } from '../types.ts'

/** The wait is counted in ticks, each of which may come late. */
const ticks = 45

export class Watchdog {
  readonly #gate: DiskGate
  readonly #clock: Clock
  readonly #tickMs: number
  #silentTicks = 0
  #seenSyncs = 0
  #timer: Timer | undefined

  constructor(gate: DiskGate, clock: Clock) {
    this.#gate = gate
    this.#clock = clock
    this.#tickMs = (gate.failMs * probeShareOfTimeout) / ticks
  }

  /** The next probe is due in `delayMs`. */
  expect(delayMs: number): void {
    this.stop()
    this.progressed()
    this.#timer = this.#clock.after(delayMs + this.#tickMs, () => this.#tick())
  }

  /** A step of the probe has returned. */
  progressed(): void {
    this.#silentTicks = 0
    this.#seenSyncs = this.#gate.syncs
  }

  stop(): void {
    this.#timer?.cancel()
  }

  #tick(): void {
    const gate = this.#gate
    if (gate.failure !== undefined) return
    // The probe of a busy disk may wait long behind writes that do complete.
    if (gate.syncs !== this.#seenSyncs) this.progressed()
    if (++this.#silentTicks >= ticks) gate.failAsHung()
    else this.#timer = this.#clock.after(this.#tickMs, () => this.#tick())
  }
}
