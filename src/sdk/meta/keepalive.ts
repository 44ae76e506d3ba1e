/**
 * Tells a meta node that is slow from one that is gone: while calls wait and nothing comes, it is asked a question that any
 * live node answers at once, and when that stays unanswered too the node is given up. So a node whose process hangs costs a
 * write half a second and not the whole time of an attempt, and one that is merely busy is not left.
 *
 * Bytes of a message that is not whole yet are a sign of life, and what is still to be sent has its time: a large answer or a
 * large call on a slow line is not silence. Patience follows the connection: a far node answers late but it does answer. Our own
 * standstill (a pause of this process, a laptop asleep) is not taken for the node's. Invariant: nothing is called while no call
 * waits, nor after `stop`.
 */

import { IdleTimer } from '../../base/async/idle-timer.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Traffic } from '../../ports/net.ts'

/** Silence before the question, and again before the end. */
const patienceMinMs = 200
/** The same for a node that never answered yet: connecting takes longer than answering. */
const patienceNewMs = 1_000
/** What waits to be sent is taken for a line that is busy, for as long as this rate would need. */
const lineBytesPerMs = 128
/** A queue of this size that becomes shorter is a sign of life; a short one goes into the buffers of the system. */
const queueMinBytes = 256 * 1024
/** A timer this late says that this process stood still. */
const standstillMs = 100

interface WatchedLink {
  readonly isWaiting: () => boolean
  /** Sends the question. `onSilent` is called if it gets no answer. */
  readonly ask: () => void
  readonly onSilent: (silentMs: number) => void
  readonly traffic: () => Traffic
}

export class Pulse {
  readonly #clock: Clock
  readonly #link: WatchedLink
  readonly #openedMs: number
  readonly #timer: IdleTimer
  #answered = false
  #asked = false
  /** What was seen at the last look. */
  #seen: Traffic = { receivedBytes: 0, queuedBytes: 0 }

  constructor(clock: Clock, link: WatchedLink) {
    this.#clock = clock
    this.#link = link
    this.#openedMs = clock.monotonicMs()
    this.#timer = new IdleTimer(clock, {
      timeoutMs: patienceNewMs,
      pauseMs: standstillMs,
      isWaiting: link.isWaiting,
      poll: () => this.#poll(),
      onIdle: (idleMs) => this.#onIdle(idleMs),
    })
  }

  /** Something came. */
  heard(): void {
    this.#timer.touch()
    this.#asked = false
    this.#seen = this.#link.traffic()
    if (this.#answered) return
    this.#answered = true
    this.#timer.timeoutMs = Math.max(patienceMinMs, 2 * (this.#clock.monotonicMs() - this.#openedMs))
  }

  /** The first call waits: counts from now on. */
  waits(): void {
    this.#asked = false
    this.#seen = this.#link.traffic()
    this.#timer.start()
  }

  stop(): void {
    this.#timer.cancel()
  }

  #onIdle(idleMs: number): void {
    const { timeoutMs } = this.#timer
    const limitMs = 2 * timeoutMs + this.#seen.queuedBytes / lineBytesPerMs
    if (!this.#asked) {
      this.#asked = true
      this.#link.ask()
      this.#timer.checkAfter(timeoutMs)
    } else if (idleMs < limitMs) this.#timer.checkAfter(Math.min(timeoutMs, limitMs - idleMs))
    else this.#link.onSilent(idleMs)
  }

  /** True if bytes moved since the last poll: the node is alive, although it has not answered the question yet. */
  #poll(): boolean {
    const before = this.#seen
    this.#seen = this.#link.traffic()
    const received = this.#seen.receivedBytes !== before.receivedBytes
    const sent = before.queuedBytes >= queueMinBytes && this.#seen.queuedBytes < before.queuedBytes
    if (received || sent) this.#asked = false
    return received || sent
  }
}
