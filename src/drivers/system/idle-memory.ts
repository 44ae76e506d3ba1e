/**
 * Returns the memory of an idle process to the system. It replaces V8's memory reducer (main/node/node-settings.ts).
 *
 * A collection that shrinks the heap also discards optimized code, so the requests after it are slow. It therefore runs
 * only when there is much to gain.
 */

import { setFlagsFromString } from 'node:v8'
import type { ActivitySample } from './activity.ts'
import { startCollection } from './collector.ts'
import { trimMalloc } from './malloc-trim.ts'

/** A shorter pause of the load releases nothing. */
const afterIdleMs = 1500
/** Reading the resident size costs an idle process about as much as a heartbeat. */
const recheckMs = 10_000
/** A process that has grown by less since the last release is left alone. */
const growthBytes = 8 * 1024 * 1024
/** A few requests a second count as idle, and soon add `growthBytes`. So a recent release raises the threshold. */
const recent = { ms: 600_000, growthBytes: 32 * 1024 * 1024 }
/** The next burst of large requests must fault the trimmed pages in again, so a pause between two bursts trims nothing. */
const trimAfterMs = 50_000

export interface Heap {
  residentBytes(): number
  /** Starts a collection that frees as much as it can. */
  shrink(): void
  /** Returns what the collections have freed outside V8's heap. */
  trim?(): void
}

/** With this flag, the collection also compacts the heap. */
function shrink(): void {
  startCollection('optimize-for-size')
  // On Node 20, optimizing for size also sets the size of the young generation of later threads.
  setFlagsFromString('--max-semi-space-size=0')
}

const v8Heap: Heap = {
  residentBytes: () => process.memoryUsage.rss(),
  shrink,
  trim: trimMalloc,
}

/** Returns a function for each activity sample. `dropBuffers` empties the pools of the process. */
export function releaseWhenIdle(
  nowMs: () => number,
  dropBuffers: () => void,
  heap: Heap = v8Heap,
): (sample: Pick<ActivitySample, 'idleMs'>) => void {
  let lowestBytes = 0
  let releaseMs = Number.NEGATIVE_INFINITY
  let trimMs = Number.NEGATIVE_INFINITY
  let checkAtIdleMs = afterIdleMs
  let isFragmented = false
  let isTrimDue = false
  return ({ idleMs }) => {
    // Load may return before the next check, which would then miss how small the process had become.
    if (nowMs() - Math.max(releaseMs, trimMs) < recheckMs) lowestBytes = Math.min(lowestBytes, heap.residentBytes())
    if (idleMs === 0) checkAtIdleMs = afterIdleMs
    if (idleMs < checkAtIdleMs) return
    checkAtIdleMs = idleMs + recheckMs
    const bytes = heap.residentBytes()
    lowestBytes = Math.min(lowestBytes, bytes)
    const hasGrown = bytes - lowestBytes >= (nowMs() - releaseMs < recent.ms ? recent.growthBytes : growthBytes)
    if (!hasGrown && !isFragmented) {
      if (!isTrimDue || idleMs < recheckMs || nowMs() - releaseMs < trimAfterMs) return
      isTrimDue = false
      trimMs = nowMs()
      return heap.trim?.()
    }
    isTrimDue = true
    // V8 chooses the pages to compact before it knows their garbage, so a second collection follows the first.
    isFragmented = hasGrown
    if (isFragmented) checkAtIdleMs = idleMs + afterIdleMs
    lowestBytes = bytes
    releaseMs = nowMs()
    dropBuffers()
    heap.shrink()
  }
}
