/** Advice about lost chunks, shared by `status`, `fsck` and `repair status`. */

/** `status` stops counting here; `fsck` counts all. */
export const lostCountedMax = 65_536

export function lostChunks(lost: number): string {
  return `${lost >= lostCountedMax ? 'at least ' : ''}${lost} chunk${lost === 1 ? '' : 's'}`
}

const bringBack =
  'bring nodes back, restart those with a failed disk or a damaged index, mount missing disks, and reactivate removed ones with "holdfast node activate ID"'

/** Repair may still rebuild a chunk from the intact blocks of corrupt replicas, unless it is paused. */
const ifItPersists = 'if this persists for a minute while "repair pause --all" is not active'

const fromArchive =
  'the archive refills the chunks that it holds, so keep their objects and see "holdfast archive status"; upload again only what it cannot supply'

export function restoringText(chunks: number): string {
  return `the restore from the archive has ${chunks} chunk${chunks === 1 ? '' : 's'} to go, whose objects cannot be read yet`
}

/** `unrecoverable` counts the lost chunks that have no intact replica on any disk. */
export function lostAdvice(lost: number, unrecoverable: number, hasArchive = false): string {
  if (hasArchive)
    return unrecoverable >= lost
      ? `no intact replica is left: ${fromArchive}`
      : `${bringBack}; otherwise ${fromArchive}`
  if (unrecoverable === 0) return bringBack
  if (unrecoverable >= lost) return `no intact replica is left: upload the objects again ${ifItPersists}`
  return `${bringBack}; no intact replica is left of ${unrecoverable}: upload their objects again ${ifItPersists}`
}
