/** Decides how many kept versions the metadata has too many, and which buckets cause that (docs/RULES.md, undo rule 4). */

/** These take a few megabytes, so to forget them would help no meta disk. */
export const recordsMin = 10_000
/** Beyond the peak of the live versions. A delete of any size therefore fits. */
export const spareRecords = 1_000_000
/** For each pass. Their space returns only with LevelDB's compactions, so a faster rate would forget all. */
const shortShare = 1 / 50

interface Counts {
  readonly kept: number
  readonly live: number
  /** The most live versions since the oldest kept one was removed. */
  readonly peak: number
  readonly isMetaShort: boolean
}

export function excessRecords({ kept, live, peak, isMetaShort }: Counts, spare: number = spareRecords): number {
  const forDisk = isMetaShort ? Math.min(kept - recordsMin, Math.ceil(shortShare * kept)) : 0
  return Math.max(0, forDisk, kept + live - peak - spare)
}

/** The time in which a version, or a removed bucket with `weight` versions, existed. Its end is excluded. */
export interface Life {
  readonly fromMs: number
  readonly toMs: number
  readonly weight: number
}

/** The time at which the most weight existed, and that weight. */
export function peakOf(lives: readonly Life[]): { readonly atMs: number; readonly weight: number } {
  const steps = lives
    .filter(({ fromMs, toMs }) => fromMs < toMs)
    .flatMap(({ fromMs, toMs, weight }) => [
      { atMs: fromMs, weight },
      { atMs: toMs, weight: -weight },
    ])
    .sort((a, b) => a.atMs - b.atMs || a.weight - b.weight)
  let peak = { atMs: 0, weight: 0 }
  let weight = 0
  for (const step of steps) {
    weight += step.weight
    if (weight > peak.weight) peak = { atMs: step.atMs, weight }
  }
  return peak
}

/**
 * How many of a bucket's `records` exceed those that existed at one time. Only these count against the limit, so a
 * delete of any size has none. `samples` are evenly spaced, and one of them is the margin of error.
 */
export function churnOf(records: number, samples: readonly Life[]): number {
  const others = samples.length - peakOf(samples).weight - 1
  return others <= 0 ? 0 : Math.floor((records * others) / samples.length)
}

/** Takes up to `wanted` from the largest amounts, so that they end level, and none ends below `floor`. */
export function takeFromLargest(amounts: readonly number[], wanted: number, floor: number): number[] {
  const above = (level: number): number[] => amounts.map((amount) => Math.max(0, amount - level))
  let [low, high] = [floor, amounts.reduce((a, b) => Math.max(a, b), floor)]
  while (low < high) {
    const middle = Math.floor((low + high) / 2)
    if (above(middle).reduce((a, b) => a + b, 0) > wanted) low = middle + 1
    else high = middle
  }
  let rest = low === floor ? 0 : wanted - above(low).reduce((a, b) => a + b, 0)
  return above(low).map((taken, at) => taken + Number((amounts[at] ?? 0) >= low && rest-- > 0))
}
