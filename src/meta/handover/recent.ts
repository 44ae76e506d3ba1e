/** A bounded set whose names expire. */

import type { Clock } from '../../ports/clock.ts'

const namesMax = 4096

export class RecentNames {
  readonly #clock: Clock
  readonly #lifeMs: number
  readonly #addedMs = new Map<string, number>()

  constructor(clock: Clock, lifeMs: number) {
    this.#clock = clock
    this.#lifeMs = lifeMs
  }

  add(name: string): void {
    // The names that matter are added again within their lifetime.
    if (this.#addedMs.size >= namesMax) this.#addedMs.clear()
    this.#addedMs.set(name, this.#clock.monotonicMs())
  }

  list(): string[] {
    const sinceMs = this.#clock.monotonicMs() - this.#lifeMs
    return [...this.#addedMs].filter(([, addedMs]) => addedMs >= sinceMs).map(([name]) => name)
  }
}
