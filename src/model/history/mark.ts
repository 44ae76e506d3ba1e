/** A point in the history of the metadata. Disks and journals store one, so that they can prove the metadata stale. */

/** Marks and journals exist from this cluster version on. */
export const historyVersion = 5

/** A Raft term would not do in place of the leadership, because a history that was rolled back uses its terms again. */
export interface Mark {
  /** The random id of the leadership under which the entry was written, as 32 hex digits. */
  readonly leadership: string
  /** A committed Raft index. */
  readonly index: number
}

/** The time is only displayed. No decision depends on it. */
export interface DatedMark extends Mark {
  readonly timeMs: number
}
