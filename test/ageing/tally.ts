/** The events of a run, and its failures. The first failure ends the run. */

import type { Required } from './types.ts'

const failuresMax = 20

export class Tally {
  readonly counts: Record<string, number> = {}
  readonly failures: string[] = []
  readonly #failed = new AbortController()

  get failed(): AbortSignal {
    return this.#failed.signal
  }

  count(event: string, times: number = 1): void {
    this.counts[event] = this.of(event) + times
  }

  of(event: string): number {
    return this.counts[event] ?? 0
  }

  fail(failure: string): void {
    if (this.failures.length < failuresMax) this.failures.push(`${new Date().toISOString().slice(11, 19)} ${failure}`)
    this.#failed.abort()
  }

  /** The events that have not yet happened often enough for a run of this length. */
  lacking(required: Readonly<Record<string, Required>>, minutes: number): string[] {
    return Object.entries(required).flatMap(([event, [least, perMinute]]) => {
      const wanted = Math.max(least, Math.floor(perMinute * minutes))
      return this.of(event) < wanted ? [`${event} (${this.of(event)} of ${wanted})`] : []
    })
  }
}
