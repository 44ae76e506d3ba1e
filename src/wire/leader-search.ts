/**
 * Finds the meta leader by asking all meta nodes in parallel, so that a silent one delays nothing. Clients and storage
 * nodes search while their own stream gets no answer. A leader that is only busy remains the only node that claims to
 * lead, so an early search causes no failover.
 *
 * The requests also report a leader that the other meta nodes know but this process cannot reach.
 * Invariants: each address has one request at a time. Nothing is reported after `stop`.
 */

import { afterAllowingDelay } from '../base/async/peer-timeout.ts'
import { allowanceMs, observedDelayMs } from '../base/delay/observed-delay.ts'
import { isAddress } from '../model/address.ts'
import { StoreError } from '../model/errors.ts'
import type { Clock, Timer } from '../ports/clock.ts'
import type { Duplex } from '../ports/net.ts'
import type { holdfast } from './messages.ts'

/** How long a follower holds a request, and the least time between two requests to one address. */
export const leaderPollMs = 200
const answerMs = 1500
const retryMaxMs = 1000
/** A leader is reported as unreachable when one follower has named it this often in a row. */
const hintsMin = 2
const addressesMax = 32

export type LeaderAnswer = Pick<holdfast.v1.FindLeaderReply, 'isLeader' | 'fence' | 'leader'>

/** Passes the stream's first message to `done`, or undefined if none arrives in time, and closes the stream. */
export function askOnce<Request, Reply>(
  clock: Clock,
  stream: Duplex<Request, Reply>,
  request: Request,
  done: (reply: Reply | undefined) => void,
): Timer {
  let isOpen = true
  const close = (error?: StoreError): boolean => {
    if (!isOpen) return false
    isOpen = false
    timer.cancel()
    stream.destroy(error)
    return true
  }
  const timer = afterAllowingDelay(clock, answerMs, () => {
    if (close(new StoreError('TIMEOUT', `find the leader: no answer within ${answerMs} ms`))) done(undefined)
  })
  stream.onMessage((reply) => {
    if (close()) done(reply)
  })
  stream.onClose(() => {
    if (close()) done(undefined)
  })
  stream.send(request)
  return { cancel: () => void close() }
}

interface Searcher {
  /** Sends one FindLeader request. `done` is not called from within. */
  ask(address: string, unreachableFence: number, done: (answer: LeaderAnswer | undefined) => void): Timer
  /** Called for each answer of a leader. */
  found(address: string, fence: number): void
}

interface Polled {
  pending?: Timer
  failures: number
  /** The fence of its last answer, and how often in a row it has named that leader. */
  fence: number
  hints: number
}

export class LeaderSearch {
  readonly #clock: Clock
  readonly #searcher: Searcher
  readonly #polled = new Map<string, Polled>()
  #startedMs = 0

  constructor(clock: Clock, searcher: Searcher) {
    this.#clock = clock
    this.#searcher = searcher
  }

  /** Starts the search, or adds the addresses to it. */
  start(addresses: readonly string[]): void {
    if (this.#polled.size === 0) this.#startedMs = this.#clock.monotonicMs()
    for (const address of addresses) {
      if (this.#polled.has(address) || this.#polled.size >= addressesMax) continue
      const polled: Polled = { failures: 0, fence: 0, hints: 0 }
      this.#polled.set(address, polled)
      this.#ask(address, polled)
    }
  }

  stop(): void {
    if (this.#polled.size === 0) return
    for (const { pending } of this.#polled.values()) pending?.cancel()
    this.#polled.clear()
  }

  /** True if a request to the address has failed during this search. */
  hasFailed(address: string): boolean {
    return (this.#polled.get(address)?.failures ?? 0) > 0
  }

  #ask(address: string, polled: Polled): void {
    const askedMs = this.#clock.monotonicMs()
    // A slow leader may answer well after a quick follower.
    const isUnreachable = polled.hints >= hintsMin && askedMs - this.#startedMs >= allowanceMs(this.#clock)
    polled.pending = this.#searcher.ask(address, isUnreachable ? polled.fence : 0, (answer) => {
      const intervalMs = answer === undefined ? Math.min(retryMaxMs, leaderPollMs * ++polled.failures) : leaderPollMs
      const leftMs = askedMs + intervalMs - this.#clock.monotonicMs()
      // A slow node gets a pause as long as its answer was late.
      const delayMs = leftMs > 0 ? leftMs : Math.min(-leftMs, observedDelayMs(this.#clock))
      polled.pending = this.#clock.after(delayMs, () => this.#ask(address, polled))
      if (answer !== undefined) this.#answered(address, polled, answer)
    })
  }

  #answered(address: string, polled: Polled, { isLeader, fence, leader }: LeaderAnswer): void {
    if (isLeader) {
      for (const other of this.#polled.values()) other.hints = 0
      this.#searcher.found(address, fence)
      return
    }
    if (fence !== polled.fence) polled.hints = 0
    polled.fence = fence
    polled.hints = leader.length === 0 ? 0 : polled.hints + 1
    this.start(leader.filter(isAddress))
  }
}
