/** What to do about chunks without a copy now: the status, fsck and the status of repair say the same. */

/** A status counts so many at most; fsck counts all. */
export const lostCountedMax = 65_536

/** `3 chunks`, for a count of a status. */
export function lostChunks(lost: number): string {
  return `${lost >= lostCountedMax ? 'at least ' : ''}${lost} chunk${lost === 1 ? '' : 's'}`
}

const bringBack =
  'bring nodes back, restart those with a failed disk or a damaged index, and take removed ones back with "holdfast node activate"'

/** A copy may still be made of what is good in bad ones, unless that is paused. */
const ifItStays = 'from wherever else they are, if this is still so after a minute without "repair pause --all"'

/** In a few words; no disk has a good copy any more of those that are `ruined`. */
export function lostAdvice(lost: number, ruined: number): string {
  if (ruined === 0) return bringBack
  if (ruined >= lost) return `no disk has a good copy any more: put the objects again, ${ifItStays}`
  return `${bringBack}; of ${ruined} no disk has a good copy any more: put their objects again, ${ifItStays}`
}
