/**
 * Orders a client's uploads when the cluster has too little room for all of them at once. An overwrite frees space only
 * with its commit. Uploads that advance together would fill the disks with unfinished objects, and all of them would fail.
 *
 * An upload sends a chunk only if those that are closer to their end fit the room. The closest one never waits.
 */

import { ChurnSet } from '../../base/churn-map.ts'
import type { Clock } from '../../ports/clock.ts'
import { sleep } from '../call/scope.ts'

/** The rest is for the upload that asks, and for clients that the leader has not counted yet. */
const roomShare = 1 / 3
/** What an upload of unknown size is taken to lack. */
const unknownBytes = 64 * 2 ** 20
/** How long a report of the room is trusted. */
const reportMs = 10_000
const againMs = 25
/** An upload whose source is silent for this long holds up no other. That source may depend on the other upload. */
const stalledMs = 5000
/** At this interval the oldest upload that has data sends a chunk anyway, so that smaller ones do not starve it. */
const overtakeMs = 1000

export interface OrderedUpload {
  /** The bytes that are not stored yet. Infinite if the size is unknown. */
  leftBytes: number
  /** Since when it waits for its source. */
  readingMs: number | undefined
}

function leftOf({ leftBytes }: OrderedUpload): number {
  return Number.isFinite(leftBytes) ? leftBytes : unknownBytes
}

export class UploadOrder {
  #roomBytes = Number.POSITIVE_INFINITY
  #reportedMs = Number.NEGATIVE_INFINITY
  readonly #clock: Clock
  /** Oldest first. */
  readonly #uploads = new ChurnSet<OrderedUpload>()
  #overtakenMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The leader has reported this client's share of the room for new chunks. */
  report(roomBytes: number): void {
    this.#roomBytes = roomBytes
    this.#reportedMs = this.#clock.monotonicMs()
  }

  /** Waits until the upload may send a chunk. Call `end` when it is stored or has failed. */
  async admit(upload: OrderedUpload, signal: AbortSignal): Promise<void> {
    this.#uploads.add(upload)
    while (!this.#fits(upload) && !this.#overtakes(upload))
      await sleep(this.#clock, againMs + this.#uploads.size / 4, signal)
  }

  end(upload: OrderedUpload): void {
    this.#uploads.delete(upload)
  }

  #fits(upload: OrderedUpload): boolean {
    const nowMs = this.#clock.monotonicMs()
    // The first chunk that is sent brings a new report.
    const roomBytes = nowMs - this.#reportedMs > reportMs ? Math.min(this.#roomBytes, unknownBytes) : this.#roomBytes
    let aheadBytes = 0
    let isOlder = true
    for (const other of this.#uploads) {
      if (other === upload) isOlder = false
      const isAhead = leftOf(other) < leftOf(upload) || (isOlder && leftOf(other) === leftOf(upload))
      if (!isAhead || nowMs - (other.readingMs ?? nowMs) >= stalledMs) continue
      aheadBytes += leftOf(other)
      if (aheadBytes > roomShare * roomBytes) return false
    }
    return true
  }

  #overtakes(upload: OrderedUpload): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#overtakenMs < overtakeMs) return false
    // If each waiting upload had a turn, all of them would start while the first one waits for space.
    if ([...this.#uploads].find(({ readingMs }) => readingMs === undefined) !== upload) return false
    this.#overtakenMs = nowMs
    return true
  }
}
