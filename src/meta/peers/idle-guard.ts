/** Aborts a stalled transfer, whose peer has stopped without closing the stream. */

import { IdleTimer } from '../../base/async/idle-timer.ts'
import type { Clock } from '../../ports/clock.ts'

export const idleMs = 30_000

/** Calls `onIdle` after `idleMs` without `progress`, unless `isWorking` explains the pause. */
export class IdleGuard extends IdleTimer {
  constructor(clock: Clock, onIdle: () => void, isWorking: () => boolean = () => false) {
    super(clock, { timeoutMs: idleMs, onIdle, poll: isWorking })
    this.start()
  }

  progress(): void {
    this.start()
  }
}
