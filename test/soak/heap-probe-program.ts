/**
 * Preloaded into each process of a soak. It collects the garbage at an interval, and writes how much memory remains.
 *
 * Under the soak's load, V8 itself collects the old generation as rarely as twice an hour. Until then, garbage looks like a leak.
 */

import { renameSync, writeFileSync } from 'node:fs'
import { constants, type NodeGCPerformanceDetail, PerformanceObserver } from 'node:perf_hooks'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { isMainThread } from 'node:worker_threads'

const everyMs = 30_000
/** Each machine has its own /run and its own pids. sampler.ts reads this file. */
const path = `/run/heap-${process.pid}`

function report(text: string): void {
  writeFileSync(`${path}.new`, text)
  renameSync(`${path}.new`, path)
}

let collect: ((options: { readonly type: 'minor' }) => void) | undefined

/**
 * Starts an incremental full collection, as src/drivers/system/idle-memory.ts does. One in a single step costs a meta
 * node on a busy host its leadership. The flags are set only for a moment, because V8 rejects a code cache that was made
 * with other flags.
 */
function startCollection(): void {
  setFlagsFromString('--expose-gc')
  collect ??= runInNewContext('gc') as typeof collect
  setFlagsFromString('--stress-incremental-marking')
  collect?.({ type: 'minor' })
  setFlagsFromString('--no-expose-gc --no-stress-incremental-marking')
}

const observer = new PerformanceObserver((list) => {
  const kinds = list.getEntries().map((entry) => (entry.toJSON() as { detail: NodeGCPerformanceDetail }).detail.kind)
  if (!kinds.includes(constants.NODE_PERFORMANCE_GC_MAJOR)) return
  observer.disconnect()
  const heap = getHeapStatistics()
  report([process.memoryUsage.rss(), heap.total_physical_size, heap.used_heap_size].join())
})

function probe(): void {
  observer.observe({ entryTypes: ['gc'] })
  startCollection()
}

if (isMainThread) {
  // An earlier process may have had this pid.
  report('')
  // Processes that start together must not collect together.
  setTimeout(() => setInterval(probe, everyMs).unref(), Math.random() * everyMs).unref()
}
