/**
 * Knows which puts of one stream are still on their way, so that a busy link is not taken for a slow disk.
 *
 * A node reports the bytes of a large put as they arrive. The puts that are queued behind it move with it.
 * Invariant: a put counts as moving for a bounded time after a report, so a silent node holds nothing for long.
 */

import { observedDelayMs } from '../../base/delay/observed-delay.ts'
import type { Clock } from '../../ports/clock.ts'

/** A smaller put is not worth the reports. */
export const largePutBytes = 256 * 1024
/** It covers one retransmission timeout of TCP on a full link. */
const reportGapMs = 500

export interface Transfer {
  /** The put counts as moving until then. */
  readonly untilMs: number
  /** From then on, its bytes are overdue. Absent once they have arrived, and if the node does not report them. */
  readonly dueMs?: number | undefined
  readonly isSending?: boolean
}

interface OpenTransfer {
  readonly kind: 'small' | 'large' | 'pull'
  readonly bytes: number
  readonly beganMs: number
  untilMs: number
  dueMs?: number | undefined
  isSending: boolean
}

export const noTransfer: Transfer = { untilMs: Number.NEGATIVE_INFINITY }

/** How fast the recent large puts have reached one node. It outlives the streams, so a burst after a pause knows it. */
export class LinkSpeed {
  #ms = 0
  #bytes = 0
  #arrivedMs = Number.NEGATIVE_INFINITY

  /** 0 before the first put. */
  get msPerByte(): number {
    return this.#bytes === 0 ? 0 : this.#ms / this.#bytes
  }

  /** Puts overlap, so each counts from the arrival before it. */
  arrived(bytes: number, beganMs: number, nowMs: number): void {
    this.#ms = 0.75 * this.#ms + nowMs - Math.max(beganMs, this.#arrivedMs)
    this.#arrivedMs = nowMs
    this.#bytes = 0.75 * this.#bytes + bytes
  }
}

export class Transfers {
  readonly #speed: LinkSpeed
  readonly #clock: Clock
  /** The puts that are not known to have arrived, by request, in the order of their bytes. */
  readonly #open = new Map<number, OpenTransfer>()
  #hasReported = false

  constructor(clock: Clock, speed: LinkSpeed) {
    this.#speed = speed
    this.#clock = clock
  }

  /** Of the large puts that have not arrived. */
  get queuedBytes(): number {
    let sum = 0
    for (const { kind, bytes } of this.#open.values()) if (kind === 'large') sum += bytes
    return sum
  }

  /** `isBulk`: the link is known to be full, so the first report takes a while. */
  add(request: number, kind: OpenTransfer['kind'], bytes: number, isBulk: boolean): Transfer {
    if (kind === 'small' && this.#open.size === 0) return noTransfer
    const [ahead = noTransfer] = this.#open.values()
    const beganMs = this.#clock.monotonicMs()
    // The handshake of a new stream takes several round trips.
    const firstReportMs = beganMs + (this.#hasReported ? 1 : 2) * reportGapMs + 2 * observedDelayMs(this.#clock)
    const dueMs = isBulk ? (ahead.dueMs ?? firstReportMs) : undefined
    const untilMs = kind === 'pull' ? beganMs + reportGapMs : (dueMs ?? ahead.untilMs)
    const transfer = { kind, bytes, beganMs, untilMs, dueMs, isSending: kind === 'large' }
    this.#open.set(request, transfer)
    return transfer
  }

  progressed(request: number, isComplete: boolean): void {
    const nowMs = this.#clock.monotonicMs()
    const delayMs = 2 * observedDelayMs(this.#clock)
    this.#hasReported = true
    const reported = this.#open.get(request)
    if (reported?.kind === 'pull') {
      reported.untilMs = nowMs + reportGapMs + delayMs
      return
    }
    if (reported !== undefined && isComplete) this.#speed.arrived(reported.bytes, reported.beganMs, nowMs)
    let hasArrived = true
    for (const [one, transfer] of this.#open) {
      if (transfer.kind === 'pull') continue
      if (one === request) hasArrived = isComplete
      else if (one > request && transfer.kind === 'large') hasArrived = false
      // On a free link, the disk's time begins almost at once.
      transfer.untilMs = nowMs + delayMs + Math.min(reportGapMs, hasArrived ? nowMs - transfer.beganMs : reportGapMs)
      transfer.isSending &&= !hasArrived
      transfer.dueMs = hasArrived ? undefined : transfer.untilMs
      if (hasArrived) this.#open.delete(one)
    }
  }

  /** The put was answered or cancelled. */
  over(request: number): void {
    this.#open.delete(request)
  }
}
