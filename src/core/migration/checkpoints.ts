/**
 * The cursor of a pass whose steps end in any order.
 *
 * Invariants: the cursor passes a place only when every step before it has ended. The tally counts exactly those steps.
 * Ended stretches merge, so memory grows with the steps in flight and not with those behind a slow one.
 */

import { addTally, emptyTally, type PassCursor, type Tally } from '../../model/replication/migration.ts'

interface Stretch {
  running: number
  tally: Tally
  /** Undefined while steps are still added. */
  end?: PassCursor
}

export class Checkpoints {
  #cursor: PassCursor | undefined
  #tally: Tally
  #open: Stretch = { running: 0, tally: emptyTally }
  #closed: Stretch[] = []

  constructor(cursor: PassCursor | undefined, tally: Tally) {
    this.#cursor = cursor
    this.#tally = tally
  }

  /** Adds a step. The returned function ends it, once its result is durable or parked. */
  begin(): (result: Partial<Tally>) => void {
    const stretch = this.#open
    stretch.running++
    return (result) => {
      stretch.running--
      stretch.tally = addTally(stretch.tally, result)
    }
  }

  /** All steps up to `end` have begun. */
  mark(end: PassCursor): void {
    this.#open.end = end
    const merged: Stretch[] = []
    for (const stretch of [...this.#closed, this.#open]) {
      const before = merged.at(-1)
      if (before?.running !== 0 || stretch.running > 0) merged.push(stretch)
      else merged[merged.length - 1] = { ...stretch, tally: addTally(before.tally, stretch.tally) }
    }
    this.#closed = merged
    this.#open = { running: 0, tally: emptyTally }
  }

  /** Where a restart continues. */
  get passed(): { readonly cursor: PassCursor | undefined; readonly tally: Tally } {
    for (let [first] = this.#closed; first?.running === 0; [first] = this.#closed) {
      this.#cursor = first.end
      this.#tally = addTally(this.#tally, first.tally)
      this.#closed.shift()
    }
    return { cursor: this.#cursor, tally: this.#tally }
  }

  /** All ended steps, also those beyond the cursor. */
  get ended(): Tally {
    return [...this.#closed, this.#open].reduce((sum, { tally }) => addTally(sum, tally), this.#tally)
  }
}
