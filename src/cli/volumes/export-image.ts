/** Writes a volume as a raw image. Only its data is read. A file gets holes for the rest, and other targets get zeros. */

import { stat } from 'node:fs/promises'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { CallLimits } from '../../sdk/api/types.ts'
import type { Volume, VolumeExtent } from '../../sdk/api/volume-types.ts'
import { withSignal } from '../../sdk/call/scope.ts'
import { exitOfBrokenPipe, ExitWith, type Run } from '../context.ts'
import { fileError, withoutHoles, writeTarget } from '../data/local/files.ts'
import { flushFile } from '../data/local/flush.ts'
import { encodeName, quotePath } from '../data/local/names.ts'
import type { Piece } from '../data/local/temporary.ts'
import { dataRuns, deviceSize } from './raw-image.ts'

const readBytes = 4 * 2 ** 20
const readsAtOnce = 8
/** A gap includes less than this of readable data at each end. */
const gapStepBytes = 64 * 1024

interface Span {
  readonly start: number
  end: number
}

/** Is told each range that cannot be read, in order. Without it, such a range fails the export. */
type OnGap = ((offset: number, length: number) => void) | undefined
/** A number is the length of a gap. */
type Part = readonly [offset: number, bytes: Uint8Array | number]

function isDamage(error: unknown): error is StoreError {
  return isStoreError(error) && (error.code === 'DATA_LOST' || error.code === 'CORRUPT')
}

/** With `onGap`, a range whose index is lost counts as data, so that its reads find what is left. */
async function* extentsOf(volume: Volume, limits: CallLimits, onGap: OnGap): AsyncGenerator<VolumeExtent> {
  for (let [mapped, windowBytes] = [0, volume.size]; mapped < volume.size; ) {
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

async function* imagePieces(volume: Volume, limits: CallLimits, onGap: OnGap): AsyncGenerator<Piece> {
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

/** A device is overwritten in place, so one that is too small is refused before the first write. */
async function writeBlockDevice(run: Run, path: string, size: number, pieces: AsyncIterable<Piece>): Promise<void> {
  const doing = `write ${quotePath(path)}`
  try {
    const room = await deviceSize(path)
    if (room < size) throw new StoreError('NO_SPACE', `${doing}: the device has ${room} bytes, and ${size} are needed`)
    await writeTarget(path, pieces, run.limits)
    await flushFile(path)
  } catch (error) {
    throw fileError(error, doing)
  }
}

/** The process must outlive a reader that leaves, or the volume would stay marked as attached. */
async function writeStdout({ surroundings, limits }: Run, pieces: AsyncIterable<Piece>): Promise<void> {
  surroundings.surviveStdoutFailure?.()
  for await (const bytes of withoutHoles(pieces, limits.signal)) {
    await withSignal(surroundings.writeOut(bytes), limits.signal).catch((error: unknown) => {
      const isBrokenPipe = isStoreError(error) && (error.cause as NodeJS.ErrnoException | undefined)?.code === 'EPIPE'
      throw isBrokenPipe ? new ExitWith(exitOfBrokenPipe) : error
    })
  }
}

/** Exports to the file or device `path`, or to stdout for "-". Returns the number of bytes outside holes. */
export async function exportImage(run: Run, volume: Volume, path: string, onGap?: OnGap): Promise<number> {
  const progress = run.progress(`export ${volume.name}`, volume.size)
  let dataBytes = 0
  async function* counted(): AsyncGenerator<Piece> {
    for await (const piece of imagePieces(volume, run.limits, onGap)) {
      yield piece
      if (piece instanceof Uint8Array) dataBytes += piece.length
      progress.add(piece instanceof Uint8Array ? piece.length : piece.holeBytes)
    }
  }
  try {
    if (path === '-') await writeStdout(run, counted())
    else if ((await stat(encodeName(path)).catch(() => undefined))?.isBlockDevice() === true) {
      await writeBlockDevice(run, path, volume.size, counted())
    } else await writeTarget(path, counted(), run.limits)
  } finally {
    progress.end()
  }
  return dataBytes
}
