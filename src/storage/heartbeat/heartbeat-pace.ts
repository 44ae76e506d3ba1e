/**
 * The time until a storage node's next heartbeat. An idle node sends a third as many, because they are most of its CPU time.
 * The leader's timeouts run from the last heartbeat, so it notices a failure no later.
 *
 * The answers show a node that it must find a new leader. With a single meta node there is none to find, so after a longer
 * rest an unanswered keepalive replaces every second heartbeat.
 */

import type { holdfast } from '../../wire/messages.ts'

/** A timeout must span this many intervals. The stream loses no heartbeat, so this only allows for a late one. */
const beatsPerTimeout = 2
/** The first idle heartbeats keep the usual interval, because the leader follows the end of a load with them. */
const idleBeatsMin = 4
/** Idle heartbeats before the first keepalive. */
const restBeatsMin = 24
/** Only an answer brings the access epoch, and a revocation must take effect within 5 s. */
const answerIntervalMaxMs = 3000
/** An older leader dates the clock reading of a heartbeat by the node's last message. */
const keepaliveVersion = 5

export class HeartbeatPace {
  readonly #heartbeatMs: number
  readonly #metaSilenceMs: number
  #liveBytes = 0
  #idleBeats = 0
  /** The leader's timeout; 0 if it is unknown. */
  #suspectAfterMs = 0
  #allowsKeepalives = false

  constructor(heartbeatMs: number, metaSilenceMs: number) {
    this.#heartbeatMs = heartbeatMs
    this.#metaSilenceMs = metaSilenceMs
  }

  answered({
    suspectAfterMs,
    meta,
    clusterVersion,
  }: Pick<holdfast.v1.Beat, 'suspectAfterMs' | 'meta' | 'clusterVersion'>): void {
    this.#suspectAfterMs = suspectAfterMs
    this.#allowsKeepalives = meta.length === 1 && clusterVersion >= keepaliveVersion
  }

  /** True if the message after `delayMs` may be a keepalive. Contact with meta must then last for one more interval. */
  mayKeepAlive(delayMs: number): boolean {
    if (2 * delayMs > answerIntervalMaxMs) return false
    const isResting = this.#idleBeats > restBeatsMin && delayMs > this.#heartbeatMs
    return this.#allowsKeepalives && isResting && (beatsPerTimeout + 1) * delayMs <= this.#metaSilenceMs
  }

  delayAfter({ clients, disks, inflightBytes }: holdfast.v1.Heartbeat.$Properties): number {
    const liveBytes = (disks ?? []).reduce((sum, disk) => sum + (disk.liveBytes ?? 0), 0)
    const isIdle =
      liveBytes === this.#liveBytes && !inflightBytes && !clients?.puts && !clients?.gets && !clients?.failures
    this.#liveBytes = liveBytes
    this.#idleBeats = isIdle ? this.#idleBeats + 1 : 0
    const idleMs = 3 * this.#heartbeatMs
    const isAllowed = beatsPerTimeout * idleMs <= Math.min(this.#suspectAfterMs, this.#metaSilenceMs)
    return isAllowed && this.#idleBeats > idleBeatsMin ? idleMs : this.#heartbeatMs
  }
}
