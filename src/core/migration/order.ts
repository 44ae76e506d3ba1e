/**
 * Gives each version a sequence, so that a key's versions keep the order of the source's listing.
 *
 * Times cannot do that: many versions can share one, and a multipart upload has the time at which it began. The listing
 * gives the newest version first, so sequences are issued downwards, with room for versions that appear in between.
 */

import { nextSequence } from '../../model/replication/sequence.ts'

const step = 32
/** Above a key's newest version, even if the clock went back. */
const roomMin = 2048 * step

export interface Neighbours {
  /** The sequence of the next newer version. Undefined for the newest. */
  readonly newer: number | undefined
  /** The sequence of the next older version that has arrived. 0 without one. */
  readonly older: number
}

/** Undefined if there is no room. The older version must then move down. */
export function sequenceBetween({ newer, older }: Neighbours, nowMs: number): number | undefined {
  if (newer === undefined) return nextSequence(older + roomMin, nowMs, 1)
  const half = Math.floor((newer - older) / 2)
  return half < 1 ? undefined : newer - Math.min(step, half)
}
