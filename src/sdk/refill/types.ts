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

/** Chunks of one object that await refill, and that can be the data of a stripe. */
export interface RefillStripe {
  readonly bucket: number
  readonly manifest: string
  /** The bucket's policy. */
  readonly k: number
  readonly m: number
  readonly copies: number
  readonly data: readonly {
    readonly id: number
    readonly length: number
    readonly root: Uint8Array
    readonly part: number
    readonly page: number
  }[]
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
  /** The stripes that a restore can write directly. `next` is `from` of the next page, or 0. None below cluster version 7. */
  listStripes(
    options: CallLimits & { readonly from: number },
  ): Promise<{ readonly stripes: readonly RefillStripe[]; readonly next: number }>
  /** Like `put` for the data of a listed stripe, in its order. It stores replicas if it cannot store the stripe. */
  putStripe(stripe: RefillStripe, chunks: readonly RefillBytes[], options?: CallLimits): Promise<number[]>
  /** Declares up to 256 chunks lost, if they await refill. They can still be refilled. */
  abandon(ids: readonly number[], options?: CallLimits): Promise<void>
}
