/** The public types of the change feed. It needs cluster version 3. */

import type { Change, ChangePage } from '../../../model/replication/changes.ts'
import type { CallLimits } from '../call-limits.ts'

export type * from '../../../model/replication/changes.ts'

export interface WatchOptions extends Pick<CallLimits, 'signal'> {
  readonly prefix?: string | undefined
  /** A cursor, or `start` for the oldest change that is kept. Default: the end of the feed. */
  readonly after?: string | undefined
}

export interface ChangesOptions extends WatchOptions, CallLimits {
  /** 1 to 1,000. Default 1,000. A page does not split an atomic commit, so it can be longer. */
  readonly limit?: number | undefined
  /** How long to wait if the feed has nothing after the cursor, at most 30 s. Default 0. */
  readonly waitMs?: number | undefined
}

/**
 * A bucket without a feed gives CONDITION_FAILED with the reason `no-feed`. A cursor never skips a change: it gives CHANGED
 * with `cursor-trimmed` if later changes were trimmed or the feed was off in between, and with `cursor-foreign` if it belongs
 * to another bucket, cluster or incarnation. The reader then takes a new cursor and lists the bucket.
 */
export interface ChangeFeed {
  /** Yields the bucket's changes in commit order, and waits for new ones. */
  watch(bucket: string, options?: WatchOptions): AsyncGenerator<Change, void, void>
  /** One page of the feed. Without `after`, it has the cursor of the feed's end. */
  changes(bucket: string, options?: ChangesOptions): Promise<ChangePage>
}
