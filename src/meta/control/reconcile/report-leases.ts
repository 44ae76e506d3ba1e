/**
 * Leases on full reports: after a restart of the whole cluster every disk reports in full, and comparing a report costs the
 * leader a scan. Few are compared at once, so that each is done soon and its copies count again, rather than all at the end.
 *
 * A lease is lost by whoever makes no progress for `idleMs`: its report may go on, but the next disk no longer waits for it.
 */

import type { Timer } from '../../../ports/clock.ts'
import type { Term } from '../runtime/leader-context.ts'

const leasesMax = 4
const idleMs = 15_000

export interface ReportLease {
  /** The report came a step further. */
  progress(): void
  /** Idempotent. */
  end(): void
}

export class ReportLeases {
  readonly #term: Term
  readonly #waiting: ((lease: ReportLease) => void)[] = []
  #taken = 0

  constructor(term: Term) {
    this.#term = term
  }

  /** First come, first served. Never resolves when the term ends meanwhile. */
  take(): Promise<ReportLease> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve)
      this.#grant()
    })
  }

  #grant(): void {
    while (this.#taken < leasesMax) {
      const next = this.#waiting.shift()
      if (next === undefined) return
      this.#taken++
      next(this.#lease())
    }
  }

  #lease(): ReportLease {
    let over = false
    let timer: Timer | undefined
    const end = (): void => {
      timer?.cancel()
      if (over) return
      over = true
      this.#taken--
      this.#grant()
    }
    const progress = (): void => {
      timer?.cancel()
      if (!over) timer = this.#term.after(idleMs, end)
    }
    progress()
    return { progress, end }
  }
}
