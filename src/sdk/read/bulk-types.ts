/** The types for reading many chunks by id. */

import type { StoreError } from '../../model/errors.ts'
import type { CallLimits } from '../api/call-limits.ts'

/** A chunk as a metadata backup names it. */
export interface WantedChunk {
  readonly id: number
  readonly root: Uint8Array
  /** Receives the chunk, and has its length. */
  readonly into: Uint8Array
}

export interface BulkReads {
  /**
   * For the archive: reads and verifies chunks as background traffic. Resolves to the errors of those that could not be
   * read, by id. A deleted chunk has CHANGED.
   */
  readMany(chunks: readonly WantedChunk[], options?: CallLimits): Promise<Map<number, StoreError>>
  /**
   * For the archive: keeps data that is deleted from now on for an hour, while space allows. `narrow` leaves out what is
   * written after it. Repeating a step gives another hour. `id` is 32 random hex digits.
   */
  claim(id: string, step: 'hold' | 'narrow' | 'release', options?: CallLimits): Promise<void>
}
