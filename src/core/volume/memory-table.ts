/** The recent writes of one region. An extent is never modified, so a list of them stays valid while writes continue. */

import { cover, firstAfter, type Gaps, type SortedRanges } from './extents.ts'
import { type Layout, LayoutBuilder } from './format.ts'

/** The memory of an extent and its buffer, without the data. */
export const extentOverheadBytes = 256

export interface TableExtent {
  readonly start: number
  readonly end: number
  /** Undefined for zeros. */
  readonly bytes: Uint8Array | undefined
  /** The number of the write in this table, from 1. */
  readonly write: number
}

/** The writes that a flush has taken from a table. */
export interface Unflushed {
  readonly extents: readonly TableExtent[]
  /** Records that they are durable. */
  markDurable(): void
}

/** The reusable buffers that hold the data of a table. */
interface Slabs {
  readonly buffers: Uint8Array[]
  /** The room at the end of the last buffer. */
  freeBytes: number
  /** A read has taken extents, and may use them after the table's spill. */
  isShared: boolean
  /** The flushes that have taken extents and have not succeeded. */
  flushes: number
}

export class MemoryTable implements SortedRanges {
  readonly #extents: TableExtent[] = []
  #writes = 0
  #durable = { writes: 0, memoryBytes: 0 }
  /** Overwritten data still counts, because a part of its buffer may be in use. */
  memoryBytes = 0
  /** The total length of its trims. */
  trimmedBytes = 0
  /** All its trims, also those that later writes have replaced. What older layers hold there is dead in any case. */
  readonly trims: TableExtent[] = []
  readonly slabs: Slabs = { buffers: [], freeBytes: 0, isShared: false, flushes: 0 }

  get extents(): readonly TableExtent[] {
    return this.#extents
  }

  get count(): number {
    return this.#extents.length
  }

  /** The memory of the writes that are not durable. */
  get dirtyBytes(): number {
    return this.memoryBytes - this.#durable.memoryBytes
  }

  startAt(index: number): number {
    return (this.#extents[index] as TableExtent).start
  }

  endAt(index: number): number {
    return (this.#extents[index] as TableExtent).end
  }

  /** Keeps `bytes`. Returns the memory that the write adds. */
  put(start: number, end: number, bytes: Uint8Array | undefined): number {
    const first = firstAfter(this, start)
    let after = first
    while (after < this.count && this.startAt(after) < end) after++
    const extent: TableExtent = { start, end, bytes, write: ++this.#writes }
    const replacement = [extent]
    if (after > first) {
      const left = this.#extents[first] as TableExtent
      const right = this.#extents[after - 1] as TableExtent
      if (left.start < start) replacement.unshift(partOf(left, left.start, start))
      if (right.end > end) replacement.push(partOf(right, end, right.end))
    }
    this.#extents.splice(first, after - first, ...replacement)
    const added = extentOverheadBytes + (bytes?.length ?? 0)
    this.memoryBytes += added
    if (bytes !== undefined) return added
    this.trimmedBytes += end - start
    this.trims.push(extent)
    return added
  }

  /** A flush that fails does not call `markDurable`, so the next one takes the same writes again. */
  unflushed(): Unflushed {
    this.slabs.flushes++
    const upTo = { writes: this.#writes, memoryBytes: this.memoryBytes }
    return {
      extents: this.#extents.filter(({ write }) => write > this.#durable.writes),
      markDurable: () => {
        this.#durable = upTo
        this.slabs.flushes--
      },
    }
  }
}

export function partOf({ start, bytes, write }: TableExtent, from: number, to: number): TableExtent {
  return { start: from, end: to, bytes: bytes?.subarray(from - start, to - start), write }
}

/** The layout of an object with these sorted extents. */
export function layoutOf(extents: readonly TableExtent[]): Layout {
  const builder = new LayoutBuilder(extents.length)
  for (const { start, end, bytes } of extents) builder.add(start, end - start, bytes !== undefined)
  return builder.finish()
}

const byStart = (a: TableExtent, b: TableExtent): number => a.start - b.start

/** The ranges that any of the extents covers. */
export function unionOf(extents: readonly TableExtent[]): SortedRanges {
  const union = new MemoryTable()
  for (const { start, end } of extents.toSorted(byStart)) union.put(start, end, undefined)
  return union
}

function partsIn(extent: TableExtent, gaps: Gaps): TableExtent[] {
  return gaps.flatMap((from, at) => (at % 2 === 0 ? partOf(extent, from, gaps[at + 1] as number) : []))
}

/** The sorted extents with zeros in the trimmed ranges. */
export function withTrims(extents: readonly TableExtent[], trims: SortedRanges): TableExtent[] {
  return extents.flatMap((extent) => {
    const parts: TableExtent[] = []
    const gaps = cover(trims, [extent.start, extent.end], (_, start, end) => {
      parts.push({ ...extent, start, end, bytes: undefined })
    })
    return [...parts, ...partsIn(extent, gaps)].sort(byStart)
  })
}

/** The writes of `tables`, from the newest, that are neither durable nor replaced by a later one. */
export function unflushedOf(tables: readonly MemoryTable[]): Unflushed {
  const parts = tables.map((table) => table.unflushed())
  const visible = parts.flatMap(({ extents }, depth) =>
    extents.flatMap((extent) => {
      let gaps: Gaps = [extent.start, extent.end]
      for (const newer of tables.slice(0, depth)) gaps = cover(newer, gaps, () => undefined)
      return partsIn(extent, gaps)
    }),
  )
  return {
    extents: visible.sort(byStart),
    markDurable: () => {
      for (const part of parts) part.markDurable()
    },
  }
}
