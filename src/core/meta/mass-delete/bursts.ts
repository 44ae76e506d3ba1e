/**
 * Finds where a burst of one actor's deletes and overwrites began, in constant memory.
 *
 * Each entry is a possible start, which counts only the versions that are older than it. So a key counts once, however
 * often it is written. The best start is the one from which a revert brings back most, less a charge for the time that
 * it takes back. A later start counts whatever an earlier one counts from then on, so one that has lost never wins again.
 */

import type { Actor, Burst, Displaced } from './schema.ts'

/** A burst takes half of a bucket within this time, or `paceMax` objects a millisecond. */
const shortMs = 3_600_000
const paceMax = 0.01
/** The first requests of a client come slowly. */
const graceMs = 2000
const startsMax = 12

type Start = { -readonly [Field in keyof Burst]: Burst[Field] } & { readonly pauseMs: number }

export function sizeOf({ deleted, overwritten }: Burst): number {
  return deleted + overwritten
}

/** What the burst must have reached by `timeMs` to keep its pace. */
function chargeAt({ objects, startMs }: Burst, timeMs: number, freeMs = graceMs): number {
  return Math.min(paceMax, objects / 2 / shortMs) * Math.max(0, Math.abs(timeMs - startMs) - freeMs)
}

export class BurstCounter {
  /** The oldest is the best. */
  readonly #starts: Start[]
  #lastMs = 0
  #lastIndex = 0

  /** `saved` is the burst as an earlier leader knew it. */
  constructor(saved?: Burst) {
    this.#starts = saved === undefined ? [] : [{ ...saved, pauseMs: 0 }]
  }

  /** It changes with further calls of `add`. */
  get burst(): Burst | undefined {
    return this.#starts[0]
  }

  /** How many objects the burst is ahead of its pace. */
  leadAt(timeMs: number): number {
    return this.burst === undefined ? 0 : sizeOf(this.burst) - chargeAt(this.burst, timeMs)
  }

  /** Returns the size of the burst, or 0 if the change is no part of it. */
  add(actor: Actor, change: Displaced): number {
    if (change.index !== this.#lastIndex) this.#addStart(actor, change)
    const starts = this.#starts
    let best: Start | undefined
    for (let at = starts.length - 1; at >= 0; at--) {
      const start = starts[at] as Start
      if (change.version < start.index) {
        if (change.isDeleted) start.deleted++
        else start.overwritten++
      }
      // With a grace between all neighbours, steady deletes would never lose their oldest start.
      const freeMs = at === 0 ? graceMs : 0
      if (best !== undefined && sizeOf(start) - chargeAt(start, best.startMs, freeMs) <= sizeOf(best))
        starts.splice(at, 1)
      else best = start
    }
    if (starts.length > startsMax) this.#dropStart()
    return best !== undefined && change.version < best.index ? sizeOf(best) : 0
  }

  #addStart(actor: Actor, { bucketNumber, index, timeMs: startMs, objects }: Displaced): void {
    const pauseMs = startMs - this.#lastMs
    this.#starts.push({ actor, bucketNumber, index, startMs, objects, deleted: 0, overwritten: 0, pauseMs })
    this.#lastMs = startMs
    this.#lastIndex = index
  }

  /** A burst is least likely to begin after the shortest pause. The newest start may still be counting its entry. */
  #dropStart(): void {
    const starts = this.#starts
    let least = 1
    for (let at = 2; at < starts.length - 1; at++) {
      if ((starts[at] as Start).pauseMs <= (starts[least] as Start).pauseMs) least = at
    }
    starts.splice(least, 1)
  }
}
