/**
 * Spaces the reads of chunks from uploads while chunks are relayed. Uploads that share a full link would all complete a
 * chunk at the same moment. The link would then carry only incoming bytes at one time, and only outgoing ones at another.
 *
 * Invariant: reads begin faster than the link has carried chunks, and none waits for the end of another. So a slow or
 * stalled upload delays no other.
 */

import { Semaphore } from '../../../base/async/semaphore.ts'
import type { Clock } from '../../../ports/clock.ts'
import { LinkSpeed } from '../../transport/transfers.ts'

/** Of a chunk's time on the link. Below 1, the estimate can rise. */
const intervalShare = 0.75
/** A hung node makes the link look slower than it is. */
const intervalMsMax = 500

export class ReadPace {
  /** Of the relayed chunks, to all nodes together. */
  readonly speed: LinkSpeed = new LinkSpeed()
  /** The last large chunk was relayed. */
  isActive = false
  readonly #clock: Clock
  readonly #turn = new Semaphore(1)

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Resolves when the read of `bytes` may begin. */
  async wait(bytes: number, signal: AbortSignal): Promise<void> {
    const release = await this.#turn.acquire(1, signal)
    const intervalMs = this.isActive ? intervalShare * bytes * this.speed.msPerByte : 0
    this.#clock.after(Math.min(intervalMs, intervalMsMax), release)
  }
}
