/** Counts what a finished migration has left at its source. An operator retires that source on the word of this count. */

import type { EndedPass, Loss } from '../../model/replication/migration.ts'

export interface Shortfall {
  /** The parked versions that were given up. */
  readonly versions: number
  /** The settings, or parts of them, that were not kept or could not be read. */
  readonly settings: number
  /** The keys or versions that the source counts, but does not list. A count that lags may be too high. */
  readonly unlisted: number
  /** The source has objects with keys below them, and lists those keys only in part. */
  readonly hasCoveredKeys: boolean
}

/** `ignoresCount`: the operator knows that the source's count is wrong. */
export function shortfallOf(
  { tally, evidence }: Pick<EndedPass, 'tally' | 'evidence'>,
  losses: readonly Loss[],
  ignoresCount: boolean,
): Shortfall {
  const count = ignoresCount ? undefined : evidence?.count
  return {
    versions: tally.parked,
    settings: losses.filter(({ isNotice }) => isNotice !== true).length,
    unlisted: count ? Math.max(0, count.counted - count.listed) : 0,
    hasCoveredKeys: evidence?.hasCoveredKeys === true,
  }
}

export function isWhole({ versions, settings, unlisted, hasCoveredKeys }: Shortfall): boolean {
  return versions + settings + unlisted === 0 && !hasCoveredKeys
}
