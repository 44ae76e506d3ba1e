/** Passes the calls of a session to its open volume. They wait while it has none, and are repeated if it fails under them. */

import type { StoreError } from '../../../model/errors.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { CallLimits } from '../../api/call-limits.ts'
import { onAbort } from '../../../base/async/on-abort.ts'
import { abortReason, within } from '../../call/scope.ts'
import type { OpenVolume } from '../open-volume.ts'

type Waiter = (error?: StoreError) => void

function waitIn(waiters: Set<Waiter>, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.reject(abortReason(signal))
  return new Promise((resolve, reject) => {
    const waiter: Waiter = (error) => {
      waiters.delete(waiter)
      stopListening()
      if (error === undefined) resolve()
      else reject(error)
    }
    const stopListening = onAbort(signal, () => waiter(abortReason(signal)))
    waiters.add(waiter)
  })
}

function wake(waiters: Set<Waiter>, error?: StoreError): void {
  for (const waiter of waiters) waiter(error)
}

export class Gate {
  /** What every call rejects with. */
  failure: StoreError | undefined
  readonly #clock: Clock
  readonly #waiting = new Set<Waiter>()
  readonly #paused = new Set<Waiter>()
  readonly #draining = new Set<Waiter>()
  #volume: OpenVolume | undefined
  #running = 0
  #isPaused = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** True if a call waits for the volume. */
  get isAwaited(): boolean {
    return this.#waiting.size > 0
  }

  open(volume: OpenVolume): void {
    this.#volume = volume
    wake(this.#waiting)
  }

  shut(): void {
    this.#volume = undefined
  }

  /** While it is paused, only `last` calls pass. */
  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused
    wake(this.#waiting)
    wake(this.#paused)
  }

  refuseWaiting(error: StoreError): void {
    wake(this.#waiting, error)
  }

  fail(error: StoreError): void {
    this.failure ??= error
    this.setPaused(false)
  }

  /** Resolves when no call runs. */
  async drained(signal: AbortSignal): Promise<void> {
    while (this.#running > 0) await waitIn(this.#draining, signal)
  }

  async pass<T>(limits: CallLimits, work: (volume: OpenVolume) => Promise<T>, isLast = false): Promise<T> {
    for (;;) {
      if (this.failure !== undefined) throw this.failure
      const isPaused = this.#isPaused && !isLast
      const volume = this.#volume
      if (isPaused || volume === undefined) {
        const waiters = isPaused ? this.#paused : this.#waiting
        await within(this.#clock, limits, 'wait for a volume', (signal) => waitIn(waiters, signal))
        continue
      }
      this.#running++
      try {
        return await work(volume)
      } catch (error) {
        if (!volume.hasEnded) throw error
      } finally {
        if (--this.#running === 0) wake(this.#draining)
      }
    }
  }
}
