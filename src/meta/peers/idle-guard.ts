/** Aborts a stalled transfer, whose peer has stopped without closing the stream. */

import { IdleTimer } from '../../base/async/idle-timer.ts'
import type { Clock } from '../../ports/clock.ts'

export const idleMs = 30_000
/** A single pause of this length is a hung disk, not a compaction. */
const explainedMsMax = 30 * 60_000

/** Calls `onIdle` after `idleMs` without `progress`, or later while `isWorking` explains the pause. */
export class IdleGuard extends IdleTimer {
  constructor(clock: Clock, onIdle: () => void, isWorking: () => boolean = () => false) {
    super(clock, {
      timeoutMs: idleMs,
      onIdle: (pauseMs) => (pauseMs < explainedMsMax && isWorking() ? this.checkAfter(idleMs) : onIdle()),
    })
    this.start()
  }

  progress(): void {
    this.start()
  }
}
