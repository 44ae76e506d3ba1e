/**
 * Limits how many replicas each user may report. A report makes a storage node read a whole chunk, and takes a place in
 * a queue that all readers share. An excess report is dropped: the next reader or the scrub finds the replica.
 */

import type { Clock } from '../../ports/clock.ts'
import { accountOf, type Principal } from './principal.ts'

const reportsPerWindow = 64
const windowMs = 5_000
/** Principals that may report in one window. */
const reportersMax = 1_024

export class ReportLimit {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #counts = new Map<string, number>()
  #windowEndMs = Number.NEGATIVE_INFINITY

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  admits(principal: Principal): boolean {
    if (principal.kind === 'anonymous') return true
    const nowMs = this.#clock.monotonicMs()
    if (nowMs >= this.#windowEndMs) {
      this.#counts.clear()
      this.#windowEndMs = nowMs + windowMs
    }
    const owner = accountOf(principal)
    const count = this.#counts.get(owner) ?? 0
    if (count >= reportsPerWindow || (count === 0 && this.#counts.size >= reportersMax)) return false
    this.#counts.set(owner, count + 1)
    return true
  }
}
