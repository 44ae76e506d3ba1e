/** Limits the rate of bytes that a rule copies. */

import type { Clock } from '../../ports/clock.ts'
import { sleep } from '../../sdk/call/scope.ts'

/** Unused rate is kept for this long, so that late timers do not lower the rate. */
const burstMs = 100

/** A rate of 0 means no limit. */
export function createThrottle(
  clock: Clock,
  bytesPerSecond: number,
  signal: AbortSignal,
): (bytes: number) => Promise<void> {
  let paidToMs = clock.monotonicMs()
  return async (bytes) => {
    if (bytesPerSecond === 0) return
    const nowMs = clock.monotonicMs()
    paidToMs = Math.max(paidToMs, nowMs - burstMs) + (1000 * bytes) / bytesPerSecond
    if (paidToMs > nowMs) await sleep(clock, paidToMs - nowMs, signal)
  }
}
