/**
 * Cluster time, which the leader uses to stamp commands and to check expiry. Committed time never decreases, so a
 * leader with a fast clock can leave it ahead of all wall clocks. If cluster time paused until they caught up, no grace
 * period, lease or session would expire, possibly for years, and deleted chunks would not be reclaimed. So it advances
 * at half speed instead.
 */

import type { Clock } from '../../ports/clock.ts'

const speed = 0.5

interface Times {
  /** Wall time, checked against the other members' clocks. */
  readonly wallMs: () => number
  /** The time of the last entry that is applied here. */
  readonly committedMs: () => number
}

/** Wraps `clock` so that `wallMs` returns cluster time. */
export function clusterClock(clock: Clock, times: Times): Clock {
  /** The last committed time seen ahead of the clock, and the monotonic time when it was seen. */
  let ahead = { timeMs: 0, foundMs: 0 }
  const { turn } = clock
  return {
    monotonicMs: () => clock.monotonicMs(),
    wallMs: () => {
      const wallMs = times.wallMs()
      const nowMs = clock.monotonicMs()
      const goneOnMs = Math.floor(ahead.timeMs + (nowMs - ahead.foundMs) * speed)
      const timeMs = times.committedMs()
      if (timeMs <= Math.max(wallMs, goneOnMs)) return Math.max(wallMs, goneOnMs)
      ahead = { timeMs, foundMs: nowMs }
      return timeMs
    },
    after: (delayMs, handler) => clock.after(delayMs, handler),
    ...(turn === undefined ? {} : { turn: (handler) => turn.call(clock, handler) }),
  }
}
