/**
 * The size of a disk's next extent. Extents are preallocated, so they start small and grow with the disk's use. The
 * unwritten space of the active and the prepared extent then stays near a quarter of what was written, or near
 * a thirtieth with low preallocation.
 */

export interface ExtentSizes {
  /** Size of an extent on a disk that has seen much use. */
  readonly extentBytes: number
  /** Extents grow to `extentBytes` in multiples of this size. If omitted, they have that size from the start. */
  readonly extentStepBytes?: number | undefined
  /** Extents grow more slowly, which saves space and costs more files and syncs. */
  readonly hasLowPreallocation?: boolean | undefined
}

/** The second extent has this many steps, so that sustained writes do not wait for one small file after another. */
const stepsMin = 4
const partsOfUsed = { normal: 1 / 8, low: 1 / 64 }

/** `usedBytes` is the live bytes at the start, plus the sizes of the extents begun since. */
export function nextExtentBytes(sizes: ExtentSizes, usedBytes: number): number {
  const { extentBytes, extentStepBytes: step } = sizes
  if (step === undefined) return extentBytes
  const partOfUsed = sizes.hasLowPreallocation === true ? partsOfUsed.low : partsOfUsed.normal
  const steps = usedBytes < step ? 1 : Math.max(stepsMin, Math.ceil((usedBytes * partOfUsed) / step))
  // The extra eighth is for headers, so that each step holds a chunk of its size.
  return Math.min(extentBytes, steps * step + step / 8)
}

/** An idle disk counts this part of its live bytes as used, so that its next extents are small again. */
export const idleUsedPart: number = 1 / 16

/** The unused bytes that an idle disk tolerates in its active extent, and as many in empty ones. A new extent fits. */
export function idleSlackBytes({ extentStepBytes: step }: ExtentSizes, liveBytes: number): number {
  if (step === undefined) return Number.POSITIVE_INFINITY
  return liveBytes * idleUsedPart * partsOfUsed.normal + (stepsMin + 1) * step
}
