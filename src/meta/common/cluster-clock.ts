/**
 * Keeps cluster time from going back behind committed time. If it paused until the clocks caught up, no grace period,
 * lease or session would expire meanwhile. So it advances at half speed instead.
 */

import type { Clock } from '../../ports/clock.ts'

const speed = 0.5
const none = { timeMs: 0, foundMs: 0 }

interface Times {
  /** Wall time, checked against the other members' clocks. */
  readonly wallMs: () => number
  /** The time of the last entry that is applied here. */
  readonly committedMs: () => number
}

/** Wraps `clock` so that `wallMs` returns cluster time. */
export function clusterClock(clock: Clock, times: Times): Clock {
  /** The last committed time seen ahead of the clock, and the monotonic time when it was seen. */
  let ahead = none
  let seenMs = 0
  const { turn } = clock
  return {
    monotonicMs: () => clock.monotonicMs(),
    wallMs: () => {
      const wallMs = times.wallMs()
      const nowMs = clock.monotonicMs()
      const timeMs = times.committedMs()
      // An entry has set committed time back.
      if (timeMs < seenMs) ahead = none
      seenMs = timeMs
      const goneOnMs = Math.floor(ahead.timeMs + (nowMs - ahead.foundMs) * speed)
      // Once it is far behind, the slow time no longer matters.
      if (wallMs - goneOnMs > 1000) ahead = none
      if (timeMs <= Math.max(wallMs, goneOnMs)) return Math.max(wallMs, goneOnMs)
      ahead = { timeMs, foundMs: nowMs }
      return timeMs
    },
    observed: clock.observed,
    after: (delayMs, handler) => clock.after(delayMs, handler),
    ...(turn === undefined ? {} : { turn: (handler) => turn.call(clock, handler) }),
  }
}
