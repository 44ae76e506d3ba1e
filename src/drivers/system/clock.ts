/**
 * The clock port over Node's timers. A pending timer keeps the process alive, which a command that waits to retry
 * needs. A timer never fires early: Node's can by up to 1 ms, so the remainder is waited for again.
 */

import { performance } from 'node:perf_hooks'
import { afterAllowingDelay } from '../../base/async/peer-timeout.ts'
import { ObservedDelay } from '../../base/delay/observed-delay.ts'
import type { Clock, Timer } from '../../ports/clock.ts'

/** Longest delay a Node timer takes; a longer one would fire at once. */
const delayMsMax = 0x7fff_ffff
/** Longer waits get 1 ms more, which saves the second wake-up. */
const marginFromMs = 50

const observed = new ObservedDelay(() => performance.now())

function after(delayMs: number, handler: () => void): Timer {
  const due = performance.now() + Math.max(0, delayMs)
  let timeout: NodeJS.Timeout
  function arm(waitMs: number): void {
    const marginMs = waitMs >= marginFromMs ? 1 : 0
    timeout = setTimeout(fire, Math.min(Math.max(0, Math.ceil(waitMs)) + marginMs, delayMsMax))
  }
  function fire(): void {
    const left = due - performance.now()
    observed.observe(-left)
    if (left > 0) arm(left)
    else handler()
  }
  arm(delayMs)
  return { cancel: () => clearTimeout(timeout) }
}

export function createNodeClock(): Clock {
  return {
    monotonicMs: () => performance.now(),
    wallMs: () => Date.now(),
    after,
    observed,
    turn: (handler) => {
      setImmediate(handler)
    },
  }
}

/** For drivers, which are given no clock. */
export const processClock: Clock = createNodeClock()

/** A driver's timeout for a peer. It grows with the observed delay. */
export function peerTimeout(timeoutMs: number, handler: () => void): Timer {
  return afterAllowingDelay(processClock, timeoutMs, handler)
}
