/** How much of an archive's packs the rehearsals download. Stores charge for it. */

import { type ArchiveSettings, rehearsalBytesDefault } from './spec.ts'

type Limited = Pick<ArchiveSettings, 'rehearsalBytes'>

const monthMs = 30 * 86_400_000
export const rehearsalEveryMs: number = 7 * 86_400_000
/** Each file is due once in this time. With a week until the next rehearsal, this leaves 6 of 90 days for delays. */
export const cycleMs: number = 11 * rehearsalEveryMs
/** A directory costs no traffic, and is read whole in this time. That leaves five days of a month for delays. */
export const scrubPassMs: number = 25 * 86_400_000
/** A smaller archive is read whole. */
export const readBytesMin: number = 256 * 2 ** 20

/** It grows with the time since the last rehearsal, so that repeating one costs little. NaN counts as a week. */
export function rehearsalAllowance({ rehearsalBytes = rehearsalBytesDefault }: Limited, sinceMs: number): number {
  if (rehearsalBytes === 0) return Number.POSITIVE_INFINITY
  const spanMs = Number.isNaN(sinceMs) ? rehearsalEveryMs : Math.min(sinceMs, monthMs)
  // Up to half of a pack is no longer in use.
  return Math.max(2 * readBytesMin, (rehearsalBytes * spanMs) / monthMs)
}

/** For an archive of `bytes`: the download in 30 days, and the time in which all packs are read. */
export function rehearsalTraffic(settings: Limited, bytes: number): { monthBytes: number; passMs: number } {
  const dueBytes = Math.max(Math.min(bytes, readBytesMin), (bytes * rehearsalEveryMs) / cycleMs)
  const weekBytes = Math.min(dueBytes, rehearsalAllowance(settings, rehearsalEveryMs))
  return { monthBytes: (weekBytes * monthMs) / rehearsalEveryMs, passMs: (rehearsalEveryMs * bytes) / (weekBytes || 1) }
}
