/** Judges mutes by a clock that may be wrong. */

import type { Mute } from '../../model/alerts/sync.ts'

const skewMs = 5 * 60_000

/** A mute from the future is ignored, so that a wrong clock cannot make one last longer. */
export function activeMutes(mutes: readonly Mute[], wallMs: number): Mute[] {
  return mutes.filter(({ fromMs, untilMs }) => fromMs - skewMs <= wallMs && wallMs < untilMs)
}
