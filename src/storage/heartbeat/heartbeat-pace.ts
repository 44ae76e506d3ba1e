/**
 * The time until a storage node's next heartbeat. An idle node sends a third as many, because they are most of its CPU time.
 * The leader's timeouts run from the last heartbeat, so it notices a failure no later.
 */

import type { holdfast } from '../../wire/messages.ts'

/** A timeout must span this many intervals. The stream loses no heartbeat, so this only allows for a late one. */
const beatsPerTimeout = 2
/** The first idle heartbeats keep the usual interval, because the leader follows the end of a load with them. */
const idleBeatsMin = 4

export class HeartbeatPace {
  readonly #heartbeatMs: number
  readonly #metaSilenceMs: number
  #liveBytes = 0
  #idleBeats = 0
  /** The leader's timeout; 0 if it is unknown. */
  suspectAfterMs = 0

  constructor(heartbeatMs: number, metaSilenceMs: number) {
    this.#heartbeatMs = heartbeatMs
    this.#metaSilenceMs = metaSilenceMs
  }

  delayAfter({ clients, disks, inflightBytes }: holdfast.v1.Heartbeat.$Properties): number {
    const liveBytes = (disks ?? []).reduce((sum, disk) => sum + (disk.liveBytes ?? 0), 0)
    const isIdle =
      liveBytes === this.#liveBytes && !inflightBytes && !clients?.puts && !clients?.gets && !clients?.failures
    this.#liveBytes = liveBytes
    this.#idleBeats = isIdle ? this.#idleBeats + 1 : 0
    const idleMs = 3 * this.#heartbeatMs
    const isAllowed = beatsPerTimeout * idleMs <= Math.min(this.suspectAfterMs, this.#metaSilenceMs)
    return isAllowed && this.#idleBeats > idleBeatsMin ? idleMs : this.#heartbeatMs
  }
}
