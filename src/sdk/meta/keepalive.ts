/**
 * Distinguishes a slow meta node from a dead one. While calls wait and nothing arrives, the client sends a ping that
 * any live node answers at once. If that is unanswered too, the node is abandoned. A hung node thus costs a write half
 * a second instead of a full attempt timeout, and a busy node is kept.
 *
 * Partial messages and a draining send queue count as activity, so large messages on a slow link are safe. The timeout
 * scales with the round trip and the observed delay. Pauses of this process are not counted.
 *
 * Invariant: no callback runs while no call waits, or after `stop`.
 */

import { extensionMs } from '../../base/async/peer-timeout.ts'
import { IdleTimer } from '../../base/async/idle-timer.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Traffic } from '../../ports/net.ts'

/** Minimum idle time before the ping, and again before the node is abandoned. */
const timeoutMinMs = 200
/** The same before the node's first reply, because connecting takes longer. */
const connectTimeoutMs = 1_000
/** Above its minimum, the timeout is at most this many round trips of a ping. */
const roundTripsMax = 8
/** Assumed minimum link rate. Queued bytes extend the timeout by their send time at this rate. */
const linkBytesPerMs = 128
/** A shrinking send queue counts as activity only from this size. A smaller one just fills the kernel's buffers. */
const queueMinBytes = 256 * 1024
/** A timer this late means that the process was paused. */
const pauseMs = 100

interface WatchedLink {
  readonly isWaiting: () => boolean
  /** Sends the ping. `onSilent` is called if it gets no answer. */
  readonly ask: () => void
  readonly onSilent: (silentMs: number) => void
  /** Called repeatedly while only the allowance for observed delay keeps the node from counting as silent. */
  readonly onOverdue?: () => void
  readonly traffic: () => Traffic
  /** How long the ping may wait behind other traffic on the network. */
  readonly queueMs?: number
}

export class Keepalive {
  readonly #clock: Clock
  readonly #link: WatchedLink
  readonly #openedMs: number
  readonly #timer: IdleTimer
  #answered = false
  #asked = false
  /** Traffic at the last poll. */
  #seen: Traffic = { receivedBytes: 0, queuedBytes: 0 }

  constructor(clock: Clock, link: WatchedLink) {
    this.#clock = clock
    this.#link = link
    this.#openedMs = clock.monotonicMs()
    this.#timer = new IdleTimer(clock, {
      timeoutMs: connectTimeoutMs,
      pauseMs,
      isWaiting: link.isWaiting,
      poll: () => this.#poll(),
      onIdle: (idleMs) => this.#onIdle(idleMs),
    })
  }

  /** Called for every reply. */
  onReply(): void {
    this.#timer.touch()
    this.#asked = false
    this.#seen = this.#link.traffic()
    if (this.#answered) return
    this.#answered = true
    this.#setTimeout(Math.max(timeoutMinMs, 2 * (this.#clock.monotonicMs() - this.#openedMs)))
  }

  /** True while the timeout allows for a slow link. */
  get isExtended(): boolean {
    return this.#timer.timeoutMs > timeoutMinMs
  }

  #setTimeout(timeoutMs: number): void {
    this.#timer.timeoutMs = timeoutMs
    this.#timer.cancel()
    this.#timer.start()
  }

  /** A ping took this long. The first reply may have waited for an election, so a quick one lowers the timeout. */
  onRoundTrip(tookMs: number): void {
    const timeoutMs = Math.max(timeoutMinMs, roundTripsMax * tookMs)
    if (timeoutMs < this.#timer.timeoutMs) this.#setTimeout(timeoutMs)
  }

  /** Starts the timer when the first call begins to wait. */
  start(): void {
    this.#asked = false
    this.#seen = this.#link.traffic()
    this.#timer.start()
  }

  stop(): void {
    this.#timer.cancel()
  }

  #onIdle(idleMs: number): void {
    const { timeoutMs } = this.#timer
    const limitMs = 2 * timeoutMs + this.#seen.queuedBytes / linkBytesPerMs + (this.#link.queueMs ?? 0)
    if (!this.#asked) {
      this.#asked = true
      this.#link.ask()
      this.#timer.checkAfter(timeoutMs)
    } else if (idleMs < limitMs) this.#timer.checkAfter(Math.min(timeoutMs, limitMs - idleMs))
    else this.#overdue(idleMs, extensionMs(this.#clock, idleMs - limitMs))
  }

  #overdue(idleMs: number, waitMs: number): void {
    if (waitMs === 0) return this.#link.onSilent(idleMs)
    this.#timer.checkAfter(waitMs)
    this.#link.onOverdue?.()
  }

  /** True if bytes moved since the last poll, which shows that the node is alive. */
  #poll(): boolean {
    const before = this.#seen
    this.#seen = this.#link.traffic()
    const received = this.#seen.receivedBytes !== before.receivedBytes
    const sent = before.queuedBytes >= queueMinBytes && this.#seen.queuedBytes < before.queuedBytes
    if (received || sent) this.#asked = false
    return received || sent
  }
}
