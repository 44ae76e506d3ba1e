/**
 * Holds the data of large memory tables in pooled buffers. With a new buffer for each write, V8 would collect its whole
 * heap every few dozen megabytes.
 *
 * Invariant: a slab returns to the pool only if the committed spill of its table was its last user.
 */

import type { MemoryTable } from '../../../core/volume/memory-table.ts'
import { allocateUninitialized, pieceMemory } from '../../../wire/byte-pool.ts'

const slabBytes = 256 * 1024
/** The write buffer does not count the free end of a slab. A smaller table therefore takes only slabs that it fills. */
const tableBytesMin = 16 * slabBytes

/** A copy with a buffer of its own, so that it keeps no larger buffer alive. */
function ownCopy(bytes: Uint8Array): Uint8Array {
  const copy = allocateUninitialized(bytes.length)
  copy.set(bytes)
  return copy
}

/** Copies `bytes` for a write to `table`. The result may have several parts. */
export function copyFor(table: MemoryTable, bytes: Uint8Array): Uint8Array[] {
  const { slabs } = table
  const parts: Uint8Array[] = []
  for (let rest = bytes; rest.length > 0;) {
    if (slabs.freeBytes === 0) {
      if (rest.length < slabBytes && table.memoryBytes < tableBytesMin) return [...parts, ownCopy(rest)]
      slabs.buffers.push(pieceMemory.take(slabBytes))
      slabs.freeBytes = slabBytes
    }
    const at = slabBytes - slabs.freeBytes
    const part = (slabs.buffers.at(-1) as Uint8Array).subarray(at, at + rest.length)
    part.set(rest.subarray(0, part.length))
    parts.push(part)
    slabs.freeBytes -= part.length
    rest = rest.subarray(part.length)
  }
  return parts
}

/** Call it when a committed layer holds the table. */
export function recycleSlabs({ slabs }: MemoryTable): void {
  if (!slabs.isShared && slabs.flushes === 0) for (const buffer of slabs.buffers.splice(0)) pieceMemory.giveBack(buffer)
}
