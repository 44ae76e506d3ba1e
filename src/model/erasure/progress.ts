/** What the leader knows about the conversion of one bucket. */

import type { SkipReason } from './scheme.ts'

export interface SkippedData {
  readonly reason: SkipReason
  /** Objects with at least one such chunk. */
  readonly objects: number
  readonly bytes: number
}

/** The result of a walk over a bucket's objects and old versions. Sizes are logical bytes, without replicas. */
export interface ErasureSurvey {
  /** Bytes that will be converted, including those of objects that are still too young. */
  readonly pendingBytes: number
  /** The part of `pendingBytes` that is still too young. */
  readonly youngBytes: number
  readonly skipped: readonly SkippedData[]
  /** Wall time at which the walk began. */
  readonly surveyedMs: number
  /** False if no walk has reached the end of the bucket yet. The figures are then lower bounds. */
  readonly isComplete: boolean
  /** Why conversion or its reversal makes no progress, in one line. Empty if nothing holds it back. */
  readonly blocked: string
}
