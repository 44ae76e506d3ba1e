/**
 * Preloaded into each process of a soak. It collects the garbage at an interval, and writes how much memory remains.
 *
 * Under the soak's load, V8 itself collects the old generation as rarely as twice an hour. Until then, garbage looks like a leak.
 */

import { renameSync, writeFileSync } from 'node:fs'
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

/** The flag is set only for a moment, because V8 rejects a code cache that was made with other flags. */
function collector(): () => void {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  setFlagsFromString('--no-expose-gc')
  return collect
}

if (isMainThread) {
  // An earlier process may have had this pid.
  report('')
  let collect: (() => void) | undefined
  const probe = (): void => {
    collect ??= collector()
    collect()
    const heap = getHeapStatistics()
    report([process.memoryUsage.rss(), heap.total_physical_size, heap.used_heap_size].join())
  }
  // Processes that start together must not collect together. On two cores, that pauses them long enough for an election.
  setTimeout(() => setInterval(probe, everyMs).unref(), Math.random() * everyMs).unref()
}
