/**
 * The time of the cluster, as its leader stamps commands with it and compares stamps to it.
 *
 * Committed time never goes back, so after a leader whose clock was ahead it stands above the clocks of all. Did it wait there for
 * them, no grace, lease or session would end meanwhile, for days or for years: deleted chunks would keep their space. So it goes
 * on from there, at half speed, until the wall clock has caught up.
 */

import type { Clock } from '../../ports/clock.ts'

const speed = 0.5

interface Times {
  /** The clock that the members go by. */
  readonly wallMs: () => number
  /** The time of the last entry that is applied here. */
  readonly committedMs: () => number
}

/** `clock` with the cluster's time for a wall clock. */
export function clusterClock(clock: Clock, times: Times): Clock {
  /** The committed time that was found ahead last, and when that was. */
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
