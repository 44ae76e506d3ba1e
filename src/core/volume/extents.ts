/** Sorted lists of extents. An extent is a byte range of a volume that holds data or zeros. */

/** The position of an extent without data. */
export const zeros = 0xffff_ffff
/** Leaves the top bit of a stored length for a flag. */
export const extentBytesMax = 0x7fff_ffff

/** Ranges that are sorted and do not overlap. */
export interface SortedRanges {
  readonly count: number
  startAt(index: number): number
  endAt(index: number): number
}

/** Start and end of each range, in order. */
export type Gaps = readonly number[]

/** Kept in typed arrays, because a fragmented region has hundreds of thousands of extents. */
export class ExtentList implements SortedRanges {
  readonly #starts: Float64Array
  readonly #lengths: Uint32Array
  readonly #positions: Uint32Array
  readonly #sources: Uint16Array
  count = 0

  constructor(capacity: number) {
    this.#starts = new Float64Array(capacity)
    this.#lengths = new Uint32Array(capacity)
    this.#positions = new Uint32Array(capacity)
    this.#sources = new Uint16Array(capacity)
  }

  get memoryBytes(): number {
    return 18 * this.#starts.length
  }

  startAt(index: number): number {
    return this.#starts[index] as number
  }

  lengthAt(index: number): number {
    return this.#lengths[index] as number
  }

  endAt(index: number): number {
    return this.startAt(index) + this.lengthAt(index)
  }

  /** Where the byte at `offset` of the volume is in the data of its object, or `zeros`. */
  positionAt(index: number, offset: number = this.startAt(index)): number {
    const position = this.#positions[index] as number
    return position === zeros ? zeros : position + offset - this.startAt(index)
  }

  /** In the result of `overlay`: the list that the extent came from. */
  sourceAt(index: number): number {
    return this.#sources[index] as number
  }

  /** Appends an extent, or lengthens the last one if this one continues it. */
  push(start: number, length: number, position: number, source = 0): void {
    const last = this.count - 1
    const continues = last >= 0 && this.endAt(last) === start && this.positionAt(last, start) === position
    if (continues && this.sourceAt(last) === source && this.lengthAt(last) + length <= extentBytesMax) {
      this.#lengths[last] = this.lengthAt(last) + length
      return
    }
    this.#starts[this.count] = start
    this.#lengths[this.count] = length
    this.#positions[this.count] = position
    this.#sources[this.count++] = source
  }
}

/** The index of the first range that ends after `offset`, or the count. */
export function firstAfter(ranges: SortedRanges, offset: number): number {
  let low = 0
  let high = ranges.count
  while (low < high) {
    const middle = (low + high) >>> 1
    if (ranges.endAt(middle) > offset) high = middle
    else low = middle + 1
  }
  return low
}

/** Calls `found` for each part of `gaps` that one of the ranges covers, in order. Returns the other parts. */
export function cover(
  ranges: SortedRanges,
  gaps: Gaps,
  found: (index: number, from: number, to: number) => void,
): Gaps {
  const left: number[] = []
  for (let gap = 0; gap < gaps.length; gap += 2) {
    let from = gaps[gap] as number
    const end = gaps[gap + 1] as number
    for (let index = firstAfter(ranges, from); index < ranges.count && ranges.startAt(index) < end; index++) {
      const start = Math.max(from, ranges.startAt(index))
      if (start > from) left.push(from, start)
      from = Math.min(end, ranges.endAt(index))
      found(index, start, from)
    }
    if (from < end) left.push(from, end)
  }
  return left
}

/** What is visible of `lists`, where each hides those before it. Pairs are combined, so the time is O(n log lists). */
export function overlay(lists: readonly ExtentList[]): ExtentList {
  if (lists.length <= 1) return lists[0] ?? new ExtentList(0)
  const half = lists.length >>> 1
  return overlayPair(overlay(lists.slice(0, half)), overlay(lists.slice(half)), half)
}

function overlayPair(lower: ExtentList, upper: ExtentList, firstUpperSource: number): ExtentList {
  // Each upper extent splits at most one lower extent in two.
  const out = new ExtentList(lower.count + 2 * upper.count)
  let below = 0
  let hiddenUntil = 0
  for (let above = 0; above <= upper.count; above++) {
    const limit = above < upper.count ? upper.startAt(above) : Number.POSITIVE_INFINITY
    for (; below < lower.count; below++) {
      const from = Math.max(hiddenUntil, lower.startAt(below))
      const to = Math.min(limit, lower.endAt(below))
      if (from < to) out.push(from, to - from, lower.positionAt(below, from), lower.sourceAt(below))
      if (lower.endAt(below) > limit) break
    }
    if (above === upper.count) break
    out.push(limit, upper.lengthAt(above), upper.positionAt(above), firstUpperSource + upper.sourceAt(above))
    hiddenUntil = upper.endAt(above)
  }
  return out
}
