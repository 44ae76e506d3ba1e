/**
 * Bounds the memory of closed iterators and batches. The addon frees it only in a garbage collection, and does not report its
 * size to V8. Left alone, 12,000 short scans kept 470 MiB.
 */

import { isMainThread } from 'node:worker_threads'
import { collectAll, startCollection } from '../system/collector.ts'

/** Each disk has an index thread, whose small heap is cheap to collect. */
const bytesMax = (isMainThread ? 64 : 8) * 1024 * 1024
/** An iterator reserves two C++ strings for each entry that it is asked for. */
export const reservedEntryBytes = 64

let uncollectedBytes = 0

export function countNativeGarbage(bytes: number): void {
  uncollectedBytes += bytes
  if (uncollectedBytes < bytesMax) return
  uncollectedBytes = 0
  if (isMainThread) startCollection()
  else collectAll()
}
