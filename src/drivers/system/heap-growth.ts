/**
 * Lets the small heap of a busy storage node grow further between full collections.
 *
 * V8 counts new buffers against the limit of its old generation, and derives that limit from the size of the heap. A
 * node with a heap of 22 MB that rebuilt stripes therefore ran a full collection twice a second, with a third of its
 * CPU time.
 */

import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import type { ActivitySample } from './activity.ts'

const growthPercent = 400
/** V8's own choice leaves a larger heap enough room, and `growthPercent` would cost it too much memory. */
const smallHeapBytes = 48 * 1024 * 1024

export interface GrowingHeap {
  usedBytes(): number
  /** Applies from the end of the next full collection. With 0, V8 chooses. */
  setGrowthPercent(percent: number): void
}

const v8Heap: GrowingHeap = {
  usedBytes: () => getHeapStatistics().used_heap_size,
  setGrowthPercent: (percent) => setFlagsFromString(`--heap-growing-percent=${percent}`),
}

/** Returns a function for each activity sample. */
export function growHeapWhenBusy(heap: GrowingHeap = v8Heap): (sample: Pick<ActivitySample, 'idleMs'>) => void {
  let current = 0
  return ({ idleMs }) => {
    const percent = idleMs === 0 && heap.usedBytes() < smallHeapBytes ? growthPercent : 0
    if (percent !== current) heap.setGrowthPercent(percent)
    current = percent
  }
}
