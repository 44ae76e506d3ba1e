/** The rate of a pass, and the time that it still needs. */

import type { Amount } from '../../model/replication/migration.ts'
import { RecentRate } from '../../model/tasks/progress.ts'

const windowMs = 30_000

/** Measures over the last half minute, so that the quick walk over copied versions after a restart soon stops counting. */
export class RateMeter {
  readonly #versions = new RecentRate(windowMs)
  readonly #bytes = new RecentRate(windowMs)

  /** Called about once a second. Returns the amount for each second. */
  sample(atMs: number, done: Amount): Amount {
    return { versions: this.#versions.sample(atMs, done.versions), bytes: this.#bytes.sample(atMs, done.bytes) }
  }
}

/** Undefined while nothing moves. Small objects are limited by their number and large ones by their bytes. */
export function secondsLeft(total: Amount, done: Amount, perSecond: Amount): number | undefined {
  const estimates = (['versions', 'bytes'] as const)
    .filter((name) => perSecond[name] > 0)
    .map((name) => Math.max(0, total[name] - done[name]) / perSecond[name])
  return estimates.length === 0 ? undefined : Math.max(...estimates)
}
