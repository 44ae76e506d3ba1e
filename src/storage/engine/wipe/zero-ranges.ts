/**
 * Overwrites byte ranges of an extent with zeros. It writes only sectors that change, so it never fills a hole.
 *
 * A small chunk shares its sectors with records and live chunks. Their bytes are written back unchanged, so any mix of
 * old and new sectors after a crash is valid.
 */

import { equalBytes } from '../../../base/bytes.ts'
import { alignUp, sectorBytes } from '../../../core/chunk/position.ts'
import { StoreError } from '../../../model/errors.ts'
import type { ExtentFile } from '../../../ports/extents.ts'
import { scanBufferBytes } from '../log/extent-walk.ts'
import type { DeadRanges, WipeWork } from './dead-ranges.ts'

/** The other half of the buffer is for the second read. */
export const windowBytes: number = scanBufferBytes / 2
/** The cost of a seek, for the rate limit. */
const writeCostBytes = 64 * 1024
const zeros = new Uint8Array(sectorBytes)

/** Whole sectors of the file, and the parts of the ranges in them. */
interface Window {
  readonly start: number
  end: number
  readonly pieces: (readonly [from: number, to: number])[]
}

function* windowsOf({ starts, ends }: DeadRanges): Generator<Window> {
  let window: Window | undefined
  for (const [i, first] of starts.entries()) {
    const end = ends[i] ?? first
    for (let from = first; from < end;) {
      const sector = from - (from % sectorBytes)
      if (window !== undefined && sector >= window.start + windowBytes) {
        yield window
        window = undefined
      }
      window ??= { start: sector, end: sector, pieces: [] }
      const to = Math.min(end, sector + sectorBytes)
      window.pieces.push([from - window.start, to - window.start])
      window.end = alignUp(to)
      from = to
    }
  }
  if (window !== undefined) yield window
}

/** `bytes` is a sector or less. */
export function isZero(bytes: Uint8Array): boolean {
  return equalBytes(bytes, zeros.subarray(0, bytes.length))
}

/** Bypasses the page cache, which the clients need. */
export async function readSectors(file: ExtentFile, into: Uint8Array, offset: number): Promise<void> {
  const read = await (file.readDirect?.(into, offset) ?? file.read(into, offset))
  if (read < into.length) throw new StoreError('IO', `extent ${file.number} ends before byte ${offset + into.length}`)
}

/** Awaits `beforeWrite` once, before the first write. Returns true if it has written, and the file needs a sync. */
export async function zeroRanges(
  file: ExtentFile,
  ranges: DeadRanges,
  work: WipeWork,
  beforeWrite: () => Promise<void>,
): Promise<boolean> {
  let hasWritten = false
  for (const { start, end, pieces } of windowsOf(ranges)) {
    const bytes = work.buffer.subarray(0, end - start)
    await work.pace(bytes.length)
    await readSectors(file, bytes, start)
    const changed = pieces.filter(([from, to]) => !isZero(bytes.subarray(from, to)))
    if (changed.length === 0) continue
    if (changed.some(([from, to]) => to - from < sectorBytes)) {
      // Writing back a wrong read would make its error permanent.
      const again = work.buffer.subarray(windowBytes, windowBytes + bytes.length)
      await readSectors(file, again, start)
      if (!equalBytes(bytes, again)) throw new StoreError('IO', `two reads of extent ${file.number} differ`)
    }
    if (!hasWritten) await beforeWrite()
    hasWritten = true
    const runs: { readonly from: number; to: number }[] = []
    for (const [from, to] of changed) {
      bytes.fill(0, from, to)
      const [sector, last] = [from - (from % sectorBytes), runs.at(-1)]
      if (last !== undefined && sector <= last.to) last.to = alignUp(to)
      else runs.push({ from: sector, to: alignUp(to) })
    }
    for (const { from, to } of runs) {
      await work.pace(Math.max(writeCostBytes, to - from))
      await file.write(bytes.subarray(from, to), start + from)
    }
  }
  return hasWritten
}
