/**
 * Detects sequential reads of one volume, and reads windows ahead of them. A stream gets as much ahead as it has read
 * since its last miss, so wrong guesses at most double its traffic.
 *
 * Invariant: a write or trim drops the windows that it overlaps before it is answered, also those that are still loading.
 */

import { pieceMemory } from '../../../wire/byte-pool.ts'
import type { RangeReader } from '../object-port.ts'
import type { CachedRead, ReadCache } from './read-cache.ts'

const streamsMax = 8
const windowsAhead = 4

interface Window {
  readonly start: number
  readonly end: number
  readonly entry: CachedRead
  readBytes: number
}

interface Stream {
  /** The end of its furthest request. */
  next: number
  /** The end of its furthest window. */
  aheadEnd: number
  runBytes: number
  /** They do not overlap. The list is replaced and never modified. */
  windows: readonly Window[]
}

const overlapOf = (window: Window, start: number, end: number): number =>
  Math.min(end, window.end) - Math.max(start, window.start)

/** Requests that were sent together may arrive out of order. */
const continues = ({ next, aheadEnd, windows }: Stream, start: number): boolean =>
  start === next || (start < aheadEnd && start >= (windows[0]?.start ?? next))

function dropWindows({ windows }: Stream, start = 0, end = Number.POSITIVE_INFINITY): void {
  for (const window of windows) if (overlapOf(window, start, end) > 0) window.entry.drop()
}

async function copyOf(windows: readonly Window[], start: number, end: number): Promise<Uint8Array> {
  const out = pieceMemory.take(end - start)
  const copies = windows.map((window) => {
    const from = Math.max(start, window.start)
    const copy = window.entry.use((bytes) =>
      out.set(bytes.subarray(from - window.start, end - window.start), from - start),
    )
    window.readBytes += overlapOf(window, start, end)
    if (window.readBytes >= window.end - window.start) window.entry.drop()
    return copy
  })
  await Promise.all(copies)
  return out
}

/** Undefined unless the windows hold the whole range. */
function fromWindows(stream: Stream, start: number, end: number): Promise<Uint8Array> | undefined {
  const windows = stream.windows.filter((window) => overlapOf(window, start, end) > 0)
  if (windows.reduce((sum, window) => sum + overlapOf(window, start, end), 0) < end - start) return undefined
  const [first] = windows
  const isExact = first?.start === start && first.end === end && first.readBytes === 0
  return isExact ? first.entry.take() : copyOf(windows, start, end)
}

export class ReadAhead {
  readonly #cache: ReadCache
  readonly #bytesMax: number
  /** From the least recently used. */
  readonly #streams: Stream[] = []

  constructor(cache: ReadCache, bytesMax: number) {
    this.#cache = cache
    this.#bytesMax = bytesMax
  }

  /** `fetch` reads a range of the volume, with all writes that were accepted before its call. */
  read(start: number, end: number, fetch: RangeReader): Promise<Uint8Array> {
    const streams = this.#streams
    const at = streams.findLastIndex((stream) => continues(stream, start))
    if (at < 0) {
      if (streams.length === streamsMax) dropWindows(streams.shift() as Stream)
      streams.push({ next: end, aheadEnd: end, runBytes: 0, windows: [] })
      return fetch(start, end)
    }
    const [stream] = streams.splice(at, 1) as [Stream]
    streams.push(stream)
    const hit = fromWindows(stream, start, end)
    if (hit === undefined && start < stream.aheadEnd) {
      dropWindows(stream)
      stream.aheadEnd = 0
      stream.runBytes = 0
    }
    // A window may have failed long ago, or outside this range.
    const result = hit?.catch(() => fetch(start, end)) ?? fetch(start, end)
    stream.next = Math.max(stream.next, end)
    stream.aheadEnd = Math.max(stream.aheadEnd, stream.next)
    dropWindows(stream, 0, start - this.#bytesMax)
    this.#extend(stream, end - start, fetch)
    stream.runBytes += end - start
    return result
  }

  /** Without a range, it drops all windows. */
  invalidate(start?: number, end?: number): void {
    for (const stream of this.#streams) dropWindows(stream, start, end)
  }

  /** A window holds whole requests. A large request thus gets the buffer of its window without a copy. */
  #extend(stream: Stream, requestBytes: number, fetch: RangeReader): void {
    const aheadBytes = Math.min(this.#bytesMax, stream.runBytes)
    const length = requestBytes * Math.max(1, Math.floor(aheadBytes / windowsAhead / requestBytes))
    while (stream.aheadEnd + length <= stream.next + aheadBytes && this.#cache.mayPrefetch) {
      const start = stream.aheadEnd
      const end = (stream.aheadEnd += length)
      const entry: CachedRead = this.#cache.add(length, fetch(start, end), () => {
        stream.windows = stream.windows.filter((window) => window.entry !== entry)
      })
      stream.windows = [...stream.windows, { start, end, entry, readBytes: 0 }]
    }
  }
}
