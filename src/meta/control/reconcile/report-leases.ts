/**
 * Limits concurrent full reports. After a cluster restart every disk reports, and each report costs the leader a scan.
 * Running a few at a time makes the first disks valid early.
 *
 * A report that makes no progress for `idleMs` loses its lease. It may continue, but no longer blocks the next disk.
 */

import type { Timer } from '../../../ports/clock.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

const leasesMax = 4
const idleMs = 15_000

export interface ReportLease {
  /** Renews the lease. */
  progress(): void
  /** Idempotent. */
  end(): void
}

export class ReportLeases {
  readonly #context: LeaderContext
  readonly #waiting: ((lease: ReportLease) => void)[] = []
  #taken = 0

  constructor(context: LeaderContext) {
    this.#context = context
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
      if (!over) timer = this.#context.after(idleMs, end)
    }
    progress()
    return { progress, end }
  }
}
