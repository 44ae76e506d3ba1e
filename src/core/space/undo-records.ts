/** Decides how many kept versions the metadata has too many (docs/RULES.md, undo rule 4). */

/** These take a few megabytes, so to forget them would help no meta disk. */
export const recordsMin = 10_000
/** Beyond the peak of the live versions. A delete of any size therefore fits. */
const spareRecords = 1_000_000
/** For each pass. Their space returns only with LevelDB's compactions, so a faster rate would forget all. */
const shortShare = 1 / 50

interface Counts {
  readonly kept: number
  readonly live: number
  /** The most live versions since the oldest kept one was removed. */
  readonly peak: number
  readonly isMetaShort: boolean
}

export function excessRecords({ kept, live, peak, isMetaShort }: Counts): number {
  const forDisk = isMetaShort ? Math.min(kept - recordsMin, Math.ceil(shortShare * kept)) : 0
  return Math.max(0, forDisk, kept + live - peak - spareRecords)
}
