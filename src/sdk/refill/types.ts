/** The types of `store.chunks.refill`. */

import type { CallLimits } from '../api/call-limits.ts'

export interface RefillPage {
  readonly chunks: readonly {
    readonly id: number
    readonly length: number
    readonly root: Uint8Array
    /** False for a lost chunk. */
    readonly awaitsRefill: boolean
  }[]
  /** `from` of the next page. 0: this is the last. */
  readonly next: number
  /** More chunks are lost than a listing without `scans` finds. */
  readonly hasUnlisted: boolean
  /** The bytes that a restore still has to refill, and those that it began with. */
  readonly awaitedBytes: number
  readonly totalBytes: number
}

export interface RefillBytes {
  readonly id: number
  readonly bytes: Uint8Array
}

/** Stores chunks again under their old ids. Needs `holdfast:Backup`, `holdfast:Chunks` and cluster version 5. */
export interface Refill {
  /** The chunks that may be refilled now, by id. `scans` reads all chunk records, and also finds those of a restore. */
  list(options: CallLimits & { readonly from: number; readonly scans: boolean }): Promise<RefillPage>
  /**
   * Stores up to 256 chunks, and resolves to the ids that it stored. It skips chunks that are deleted, readable or expected
   * back. Rejects with CONFLICT if the bytes do not match a chunk's length and root.
   */
  put(chunks: readonly RefillBytes[], options?: CallLimits): Promise<number[]>
  /** Declares up to 256 chunks lost, if they await refill. They can still be refilled. */
  abandon(ids: readonly number[], options?: CallLimits): Promise<void>
}
