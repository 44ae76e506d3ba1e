/**
 * Preloaded into each process of a soak. It collects the garbage at an interval, and writes how much memory remains.
 *
 * Under the soak's load, V8 itself collects the old generation as rarely as twice an hour. Until then, garbage looks like a leak.
 */

import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { constants, PerformanceObserver } from 'node:perf_hooks'
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8'
import { isMainThread } from 'node:worker_threads'
import { startCollection } from '../../src/drivers/system/collector.ts'

const everyMs = 30_000
/** Each machine collects in a window of its own. Two meta members that collect together can stall the majority. */
const windows = ['a', 'b', 'c', 'second', 'client']
const windowMs = everyMs / windows.length
const offsetMs = (Math.max(0, windows.indexOf(process.env['SOAK_MACHINE'] ?? '')) + 0.7 * Math.random()) * windowMs
/** Each machine has its own /run and its own pids. sampler.ts reads this file. */
const path = `/run/heap-${process.pid}`

function report(text: string): void {
  writeFileSync(`${path}.new`, text)
  renameSync(`${path}.new`, path)
}

const pageKiB = 256
const anonymousMapping = /^(\w+)-\w+ rw-p 0+ 00:00 0 *\nSize: +(\d+) kB\n(?:.*\n)*?Rss: +(\d+)/gm

/**
 * Node.js 24 keeps empty heap pages resident for reuse, and leaves them out of its statistics. Each page is an aligned
 * mapping of its own. The result includes the small heaps of other threads.
 */
function pooledBytes(): number {
  let bytes = 0
  for (const [, start, sizeKiB, residentKiB] of readFileSync('/proc/self/smaps', 'latin1').matchAll(anonymousMapping)) {
    const isPage = Number(sizeKiB) === pageKiB && Number.parseInt(start!, 16) % (pageKiB * 1024) === 0
    if (isPage) bytes += Number(residentKiB) * 1024
  }
  for (const space of getHeapSpaceStatistics()) {
    if (['new_space', 'old_space', 'trusted_space'].includes(space.space_name)) bytes -= space.physical_space_size
  }
  return Math.max(0, bytes)
}

const observer = new PerformanceObserver((list) => {
  const kinds = list.getEntries().map((entry) => (entry.toJSON() as { detail: { kind: number } }).detail.kind)
  if (!kinds.includes(constants.NODE_PERFORMANCE_GC_MAJOR)) return
  observer.disconnect()
  const heap = getHeapStatistics()
  report([process.memoryUsage.rss(), heap.total_physical_size, heap.used_heap_size, pooledBytes()].join())
})

function schedule(): void {
  // A timer may fire slightly before its time on the wall clock.
  const leastMs = 1000
  setTimeout(probe, leastMs + everyMs - ((Date.now() + leastMs - offsetMs) % everyMs)).unref()
}

function probe(): void {
  schedule()
  observer.observe({ entryTypes: ['gc'] })
  // A collection in a single step costs a meta node on a busy host its leadership.
  startCollection()
}

if (isMainThread) {
  // An earlier process may have had this pid.
  report('')
  schedule()
}
