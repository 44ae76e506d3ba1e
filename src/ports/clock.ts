/** Time. Monotonic time never goes back, and timers never fire early. They may fire late, as in a paused process. */

import type { ObservedDelay } from '../base/delay/observed-delay.ts'

export interface Timer {
  cancel(): void
}

export interface Clock {
  /** Milliseconds since an arbitrary start; never goes back. */
  monotonicMs(): number
  /** Milliseconds since 1970-01-01 UTC by the machine's clock; may jump. */
  wallMs(): number
  /** Calls `handler` once, not before `delayMs` have passed. */
  after(delayMs: number, handler: () => void): Timer
  /**
   * Calls `handler` once, after pending input was handled and before the event loop waits again, so that replies can be
   * batched. If absent, callers use a microtask.
   */
  turn?(handler: () => void): void
  /** How slow this process and its peers have been lately. The clock adds its own late timers. */
  readonly observed?: ObservedDelay | undefined
}
