/**
 * Returns the memory of an idle process to the system.
 *
 * V8 shrinks its heap only when it collects garbage, and an idle process rarely gives it a reason. With
 * `--optimize-for-size`, one young collection starts an incremental, compacting one. A full collection in one step
 * would pause a meta leader for too long.
 */

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { ActivitySample } from './activity.ts'

/** A shorter pause of the load releases nothing. */
const afterIdleMs = 1500
/** Long enough for the collections that V8 schedules 8 s after the first one. */
const shrinkMs = 11_000
/** Reading the resident size costs an idle process about as much as a heartbeat. */
const recheckMs = 10_000
/** More than the collections use, so load has returned. */
const loadShare = 0.25
/** A process that has grown by less since the last release is left alone. */
const growthBytes = 8 * 1024 * 1024

export interface Heap {
  residentBytes(): number
  /** Makes V8 prefer a small heap to speed, or ends that. */
  preferSmall(isOn: boolean): void
  collectYoung(): void
}

let collect: ((options: { readonly type: 'minor' }) => void) | undefined

const v8Heap: Heap = {
  residentBytes: () => process.memoryUsage.rss(),
  preferSmall: (isOn) => setFlagsFromString(isOn ? '--optimize-for-size' : '--no-optimize-for-size'),
  collectYoung: () => {
    if (collect === undefined) {
      setFlagsFromString('--expose-gc')
      collect = runInNewContext('gc') as typeof collect
    }
    collect?.({ type: 'minor' })
  },
}

/** Returns a function for each activity sample. `dropBuffers` empties the pools of the process. */
export function releaseWhenIdle(
  nowMs: () => number,
  dropBuffers: () => void,
  heap: Heap = v8Heap,
): (sample: Pick<ActivitySample, 'cpuShare' | 'idleMs'>) => void {
  let releasedBytes = 0
  let endMs: number | undefined
  let checkAtIdleMs = afterIdleMs
  return ({ cpuShare, idleMs }) => {
    if (idleMs === 0) checkAtIdleMs = afterIdleMs
    if (endMs === undefined) {
      if (idleMs < checkAtIdleMs) return
      checkAtIdleMs = idleMs + recheckMs
      if (heap.residentBytes() < releasedBytes + growthBytes) return
      endMs = nowMs() + shrinkMs
      dropBuffers()
      heap.preferSmall(true)
      heap.collectYoung()
    } else if (cpuShare > loadShare || nowMs() >= endMs) {
      endMs = undefined
      heap.preferSmall(false)
      releasedBytes = cpuShare > loadShare ? 0 : heap.residentBytes()
    }
  }
}
