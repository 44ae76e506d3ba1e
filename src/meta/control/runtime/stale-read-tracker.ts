/** Tracks chunks modified during a long metadata read. The read's results for those chunks are stale. */

import type { ChunkId } from '../../../model/ids.ts'

export interface TrackedRead {
  /** True if the chunk changed since the read began. The change handler rechecks such a chunk. */
  isStale(chunk: ChunkId): boolean
  end(): void
}

export class StaleReadTracker {
  readonly #max: number
  readonly #recheck: (chunk: ChunkId) => void
  readonly #running = new Set<Set<ChunkId>>()

  /** Keeps at most `max` changes per read. Beyond that, every chunk is treated as stale and rechecked. */
  constructor(max: number, recheck: (chunk: ChunkId) => void) {
    this.#max = max
    this.#recheck = recheck
  }

  begin(): TrackedRead {
    const changed = new Set<ChunkId>()
    this.#running.add(changed)
    return {
      isStale: (chunk) => {
        if (changed.size > this.#max) this.#recheck(chunk)
        return changed.size > this.#max || changed.has(chunk)
      },
      end: () => void this.#running.delete(changed),
    }
  }

  changed(chunk: ChunkId): void {
    for (const changed of this.#running) if (changed.size <= this.#max) changed.add(chunk)
  }
}
