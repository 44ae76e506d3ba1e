/**
 * The leader's replication state for one member. `probe`: one message at a time until the logs match. `replicate`:
 * pipelined, within a window of messages and bytes. `snapshot`: only heartbeats until the transfer ends.
 *
 * Invariants: 0 <= match < next. The window is empty outside `replicate`. Match never decreases within a session. A
 * member can lose acknowledged entries if its last write was damaged and looked torn at restart. It then rejects an
 * append at `match`, and the leader starts a new session that voids its earlier replies.
 */

import { assert } from '../../../base/assert.ts'

/** A session id is a configuration's index plus this step per loss. It exceeds every index, even with id gaps. */
const lossStep = 2 ** 48
/** The loss count wraps here, so that session ids stay safe integers. */
const lossesMax = 31

interface InFlight {
  readonly last: number
  readonly bytes: number
}

export class Progress {
  /** Replication session. Replies that carry another one are stale and ignored. */
  session: number
  readonly #windowMessages: number
  readonly #windowBytes: number
  match = 0
  next: number
  state: 'probe' | 'replicate' | 'snapshot' = 'probe'
  /** Probe: a message is under way. */
  paused = false
  /** Entries are being read from the log store for this member. */
  fetching = false
  /** The member replied since the last quorum check. */
  active = false
  /** Ticks since its last reply. */
  silence = 0
  /** Highest index ever sent or acknowledged. Messages in flight may still arrive after `next` is reset. */
  furthest = 0
  /** A witness receives only receipts (../membership/witness.ts). */
  witness = false
  /** Index of the entry that removed the member, or 0, and its notification state (../membership/reconfigure.ts). */
  departing = 0
  departingTicks = 0
  removalNotices = 0
  #inFlight: InFlight[] = []
  #inFlightBytes = 0

  constructor(next: number, session: number, windowMessages: number, windowBytes: number) {
    this.next = next
    this.session = session
    this.#windowMessages = windowMessages
    this.#windowBytes = windowBytes
  }

  heard(): void {
    this.active = true
    this.silence = 0
  }

  get maySend(): boolean {
    if (this.fetching) return false
    if (this.state === 'probe') return !this.paused
    if (this.state === 'snapshot') return false
    return this.#inFlight.length < this.#windowMessages && this.#inFlightBytes < this.#windowBytes
  }

  get inFlightBytes(): number {
    return this.#inFlightBytes
  }

  /** Entries up to `last` were sent. */
  sent(last: number, bytes: number): void {
    this.furthest = Math.max(this.furthest, last)
    if (this.state === 'replicate') {
      if (bytes === 0) return
      this.#inFlight.push({ last, bytes })
      this.#inFlightBytes += bytes
      this.next = last + 1
      return
    }
    this.paused = true
  }

  /** The member has everything up to `index` on disk. True if `match` advanced. */
  acknowledged(index: number): boolean {
    let released = 0
    for (const item of this.#inFlight) {
      if (item.last > index) break
      this.#inFlightBytes -= item.bytes
      released++
    }
    if (released > 0) this.#inFlight.splice(0, released)
    if (index <= this.match) return false
    this.match = index
    this.furthest = Math.max(this.furthest, index)
    this.next = Math.max(this.next, index + 1)
    return true
  }

  #clear(): void {
    this.#inFlight = []
    this.#inFlightBytes = 0
    this.paused = false
    this.fetching = false
  }

  becomeProbe(next: number): void {
    this.#clear()
    this.state = 'probe'
    this.next = Math.max(this.match + 1, next)
  }

  becomeReplicate(): void {
    this.#clear()
    this.state = 'replicate'
    this.next = this.match + 1
  }

  becomeSnapshot(): void {
    this.#clear()
    this.state = 'snapshot'
  }

  /** Messages in flight may be lost, so resend from `match`. */
  restart(): void {
    if (this.state === 'replicate') this.becomeProbe(this.match + 1)
    else if (this.state === 'probe') this.paused = false
    this.fetching = false
  }

  /** The member rejected entries after `rejected`; the logs may match at `candidate`. False if that is stale. */
  refused(rejected: number, candidate: number): boolean {
    if (this.state === 'replicate') {
      if (rejected < this.match) return false
      // A rejection at `match` is either stale or means lost entries. The next probe tells which.
      this.becomeProbe(Math.min(candidate, rejected - 1) + 1)
      return true
    }
    if (this.state !== 'probe' || this.next - 1 !== rejected) return false
    this.paused = false
    if (rejected === this.match) this.#startNewSession()
    this.next = Math.max(this.match + 1, Math.min(rejected, candidate + 1))
    return true
  }

  /** Starts a new session. If the rejection was merely stale, this costs one extra probe. */
  #startNewSession(): void {
    const losses = Math.floor(this.session / lossStep)
    this.session = (this.session % lossStep) + ((losses % lossesMax) + 1) * lossStep
    this.match = 0
  }

  check(lastIndex: number): void {
    assert(this.match < this.next && this.match <= this.furthest, 'match is below next')
    assert(this.match <= lastIndex, 'no member has more than the leader')
    assert(this.#inFlightBytes >= 0 && (this.#inFlight.length > 0 || this.#inFlightBytes === 0), 'window adds up')
    assert(this.state === 'replicate' || this.#inFlight.length === 0, 'the window is only used when replicating')
  }
}
