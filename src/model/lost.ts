/** Advice about lost chunks, shared by `status`, `fsck` and `repair status`. */

/** `status` stops counting here; `fsck` counts all. */
export const lostCountedMax = 65_536

export function lostChunks(lost: number): string {
  return `${lost >= lostCountedMax ? 'at least ' : ''}${lost} chunk${lost === 1 ? '' : 's'}`
}

const bringBack =
  'bring nodes back, restart those with a failed disk or a damaged index, mount missing disks, and reactivate removed ones with "holdfast node activate"'

/** Repair may still rebuild a chunk from the intact blocks of corrupt replicas, unless it is paused. */
const ifItPersists = 'if this persists for a minute while "repair pause --all" is not active'

/** `unrecoverable` counts the lost chunks that have no intact replica on any disk. */
export function lostAdvice(lost: number, unrecoverable: number): string {
  if (unrecoverable === 0) return bringBack
  if (unrecoverable >= lost) return `no intact replica is left: upload the objects again ${ifItPersists}`
  return `${bringBack}; no intact replica is left of ${unrecoverable}: upload their objects again ${ifItPersists}`
}
