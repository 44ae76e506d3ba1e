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
/** A put that takes longer than this to arrive has waited for the link. */
const queuedMs = 250

export interface Transfer {
  /** The put counts as moving until then. */
  readonly untilMs: number
}

interface OpenTransfer {
  readonly kind: 'small' | 'large' | 'pull'
  readonly beganMs: number
  untilMs: number
}

export const noTransfer: Transfer = { untilMs: Number.NEGATIVE_INFINITY }

export class Transfers {
  readonly #clock: Clock
  /** The puts that are not known to have arrived, by request, in the order of their bytes. */
  readonly #open = new Map<number, OpenTransfer>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** True while the node receives a large put that has waited for the link. */
  get isQueued(): boolean {
    const [first] = this.#open.values()
    const nowMs = this.#clock.monotonicMs()
    return first?.kind === 'large' && first.untilMs > nowMs && nowMs - first.beganMs >= queuedMs
  }

  add(request: number, kind: OpenTransfer['kind']): Transfer {
    if (kind === 'small' && this.#open.size === 0) return noTransfer
    const [ahead = noTransfer] = this.#open.values()
    const beganMs = this.#clock.monotonicMs()
    const transfer = { kind, beganMs, untilMs: kind === 'pull' ? beganMs + reportGapMs : ahead.untilMs }
    this.#open.set(request, transfer)
    return transfer
  }

  progressed(request: number, isComplete: boolean): void {
    const nowMs = this.#clock.monotonicMs()
    const delayMs = 2 * observedDelayMs(this.#clock)
    const reported = this.#open.get(request)
    if (reported?.kind === 'pull') {
      reported.untilMs = nowMs + reportGapMs + delayMs
      return
    }
    let hasArrived = true
    for (const [one, transfer] of this.#open) {
      if (transfer.kind === 'pull') continue
      if (one === request) hasArrived = isComplete
      else if (one > request && transfer.kind === 'large') hasArrived = false
      // On a free link, the disk's time begins almost at once.
      transfer.untilMs = nowMs + delayMs + Math.min(reportGapMs, hasArrived ? nowMs - transfer.beganMs : reportGapMs)
      if (hasArrived) this.#open.delete(one)
    }
  }

  /** The put was answered or cancelled. */
  over(request: number): void {
    this.#open.delete(request)
  }
}
