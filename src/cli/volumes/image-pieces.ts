/** Reads a volume as the data and the holes of a raw image. */

import { isStoreError, type StoreError } from '../../model/errors.ts'
import type { CallLimits } from '../../sdk/api/types.ts'
import type { Volume, VolumeExtent } from '../../sdk/api/volume-types.ts'
import type { Piece } from '../data/local/temporary.ts'
import { dataRuns } from './raw-image.ts'

const readBytes = 4 * 2 ** 20
const readsAtOnce = 8
/** A gap includes less than this of readable data at each end. */
const gapStepBytes = 64 * 1024

interface Span {
  readonly start: number
  end: number
}

/** Is told each range that cannot be read, in order. Without it, such a range fails the export. */
export type OnGap = ((offset: number, length: number) => void) | undefined
/** A number is the length of a gap. */
type Part = readonly [offset: number, bytes: Uint8Array | number]

function isDamage(error: unknown): error is StoreError {
  return isStoreError(error) && (error.code === 'DATA_LOST' || error.code === 'CORRUPT')
}

/** With `onGap`, a range whose index is lost counts as data, so that its reads find what is left. */
async function* extentsOf(volume: Volume, limits: CallLimits, onGap: OnGap): AsyncGenerator<VolumeExtent> {
  for (let [mapped, windowBytes] = [0, volume.size]; mapped < volume.size;) {
    const length = Math.min(windowBytes, volume.size - mapped)
    let extents: VolumeExtent[]
    try {
      extents = await volume.extents(mapped, length, limits)
      windowBytes = Math.min(2 * windowBytes, volume.size)
    } catch (error) {
      if (onGap === undefined || !isDamage(error)) throw error
      extents = length > readBytes ? [] : [{ offset: mapped, length, isData: true }]
      windowBytes = readBytes
    }
    for (const extent of extents) mapped = extent.offset + extent.length
    yield* extents
  }
}

/** Ranges of at most `readBytes` that cover all data. They include small holes, so scattered data needs few reads. */
async function* dataSpans(extents: AsyncIterable<VolumeExtent>): AsyncGenerator<Span> {
  let span: Span | undefined
  for await (const { offset, length, isData } of extents) {
    for (let at = offset; isData && at < offset + length; at = span.end) {
      if (span === undefined || at >= span.start + readBytes) {
        if (span !== undefined) yield span
        span = { start: at, end: at }
      }
      span.end = Math.min(offset + length, span.start + readBytes)
    }
  }
  if (span !== undefined) yield span
}

async function readSpan(volume: Volume, { start, end }: Span, limits: CallLimits, onGap: OnGap): Promise<Part[]> {
  try {
    return [[start, await volume.read(start, end - start, limits)]]
  } catch (error) {
    if (onGap === undefined || !isDamage(error)) throw error
    if (end - start <= gapStepBytes) return [[start, end - start]]
    const steps: Span[] = []
    for (let at = start; at < end; at += gapStepBytes) steps.push({ start: at, end: Math.min(end, at + gapStepBytes) })
    return (await Promise.all(steps.map((step) => readSpan(volume, step, limits, onGap)))).flat()
  }
}

/** Yields the spans' parts in order, with several reads in flight. */
async function* readSpans(volume: Volume, limits: CallLimits, onGap: OnGap): AsyncGenerator<Part> {
  const reads: Promise<Part[]>[] = []
  for await (const span of dataSpans(extentsOf(volume, limits, onGap))) {
    const read = readSpan(volume, span, limits, onGap)
    // A failure is thrown in its turn, or not at all if the export ends before that.
    read.catch(() => undefined)
    reads.push(read)
    if (reads.length === readsAtOnce) yield* (await reads.shift()) ?? []
  }
  for (const read of reads) yield* await read
}

export async function* imagePieces(volume: Volume, limits: CallLimits, onGap: OnGap): AsyncGenerator<Piece> {
  let position = 0
  for await (const [offset, bytes] of readSpans(volume, limits, onGap)) {
    if (typeof bytes === 'number') {
      onGap?.(offset, bytes)
      continue
    }
    for (const [start, end] of dataRuns(bytes)) {
      if (offset + start > position) yield { holeBytes: offset + start - position }
      yield bytes.subarray(start, end)
      position = offset + end
    }
  }
  if (volume.size > position) yield { holeBytes: volume.size - position }
}
