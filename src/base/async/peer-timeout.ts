/** A timeout for a peer's answer, which follows the observed delay while it runs. */

import { allowanceMs } from '../delay/observed-delay.ts'
import type { Timer, TimerClock } from './pause-aware-clock.ts'

/** How often an extended wait checks whether the allowance has shrunk. */
const recheckMs = 250

/** When to look again at a wait that is `overdueMs` past its timeout. Zero if it has timed out. */
export function extensionMs(clock: TimerClock, overdueMs: number): number {
  const leftMs = allowanceMs(clock) - overdueMs
  return leftMs < 1 ? 0 : Math.min(recheckMs, leftMs)
}

/** Calls `handler` once `timeoutMs` and the allowance have passed. */
export function afterAllowingDelay(clock: TimerClock, timeoutMs: number, handler: () => void): Timer {
  const dueMs = clock.monotonicMs() + timeoutMs
  const check = (): void => {
    const waitMs = extensionMs(clock, Math.max(0, clock.monotonicMs() - dueMs))
    if (waitMs > 0) timer = clock.after(waitMs, check)
    else handler()
  }
  let timer = clock.after(timeoutMs, check)
  return { cancel: () => timer.cancel() }
}
