/** Gives a transfer up that makes no progress: whoever is on the other end has stopped without saying so. */

import { IdleTimer } from '../../base/async/idle-timer.ts'
import type { Clock } from '../../ports/clock.ts'

/** A transfer without any progress for this long is given up. */
export const idleMs = 30_000

/** Restarts on every sign of progress; breaks the stream when there is none. */
export class IdleGuard extends IdleTimer {
  constructor(clock: Clock, onIdle: () => void) {
    super(clock, { timeoutMs: idleMs, onIdle })
    this.start()
  }

  progress(): void {
    this.start()
  }
}
