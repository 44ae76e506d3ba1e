/** Holds callers until the event loop has handled its pending input, and then lets them continue together. */

interface Turns {
  turn?(handler: () => void): void
}

export class TurnEnd {
  readonly #clock: Turns
  #next: Promise<void> | undefined

  constructor(clock: Turns) {
    this.#clock = clock
  }

  /** Undefined if the clock has no turns. */
  wait(): Promise<void> | undefined {
    if (this.#clock.turn === undefined) return undefined
    this.#next ??= new Promise((resolve) => {
      this.#clock.turn?.(() => {
        this.#next = undefined
        resolve()
      })
    })
    return this.#next
  }
}
