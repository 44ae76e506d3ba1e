/** Advice about lost chunks, shared by `status`, `fsck` and `repair status`. */

/** `status` stops counting here; `fsck` counts all. */
export const lostCountedMax = 65_536

export function lostChunks(lost: number): string {
  return `${lost >= lostCountedMax ? 'at least ' : ''}${lost} chunk${lost === 1 ? '' : 's'}`
}

const bringBack =
  'bring nodes back, restart those with a failed disk or a damaged index, and reactivate removed ones with "holdfast node activate"'

/** Repair may still rebuild a chunk from the intact blocks of corrupt replicas, unless it is paused. */
const ifItStays = 'if this persists for a minute while "repair pause --all" is not active'

/** `unrecoverable` counts the lost chunks that have no intact replica on any disk. */
export function lostAdvice(lost: number, ruined: number): string {
  if (ruined === 0) return bringBack
  if (ruined >= lost) return `no intact replica is left: upload the objects again ${ifItStays}`
  return `${bringBack}; no intact replica is left of ${ruined}: upload their objects again ${ifItStays}`
}
