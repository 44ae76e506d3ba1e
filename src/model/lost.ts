/** What to do about chunks without a copy now: the status, fsck and the status of repair say the same. */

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
