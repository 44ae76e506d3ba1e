/**
 * Tracks the latest position before which all tasks are done, while tasks finish in any order.
 * Its memory grows with the unfinished tasks only, so one slow task does not stop the others.
 */

interface Stretch<Position> {
  unfinished: number
  /** Undefined while tasks are still added. */
  end: Position | undefined
}

export class Checkpoints<Position> {
  #stretches: Stretch<Position>[] = []
  #open: Stretch<Position> = { unfinished: 0, end: undefined }
  readonly #onReached: (position: Position) => void

  constructor(onReached: (position: Position) => void) {
    this.#onReached = onReached
  }

  /** Counts a task. Call the result once, when it is done. */
  begin(): () => void {
    const stretch = this.#open
    stretch.unfinished++
    return () => {
      stretch.unfinished--
      if (stretch.unfinished === 0) this.#advance()
    }
  }

  /** The position is reached when all tasks that began so far are done. */
  mark(position: Position): void {
    this.#open.end = position
    this.#stretches.push(this.#open)
    this.#open = { unfinished: 0, end: undefined }
    this.#advance()
  }

  #advance(): void {
    // Of neighbouring finished stretches, only the last one's position matters.
    this.#stretches = this.#stretches.filter(
      (stretch, at, all) => stretch.unfinished > 0 || all[at + 1]?.unfinished !== 0,
    )
    const [first] = this.#stretches
    if (first?.unfinished !== 0) return
    this.#stretches.shift()
    this.#onReached(first.end as Position)
  }
}
