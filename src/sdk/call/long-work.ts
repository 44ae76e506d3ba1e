/** Calls for work that grows with the data (docs/RULES.md, scale rule 10). */

import type { Clock } from '../../ports/clock.ts'
import type { MetaCaller } from '../meta/calls.ts'

const patienceMaxMs = 10 * 60_000

/** How much longer than usual work may wait, after it has run for `ranMs`. */
export function patienceMs(ranMs: number): number {
  return Math.min(patienceMaxMs, ranMs)
}

/** Each call waits for a leader about as long as the work has run, so that a restart of the cluster does not waste hours. */
export function forLongWork(clock: Clock, meta: MetaCaller): MetaCaller {
  const startMs = clock.monotonicMs()
  return {
    call: (kind, request, options) =>
      meta.call(kind, request, { ...options, extraRetryMs: patienceMs(clock.monotonicMs() - startMs) }),
  }
}
