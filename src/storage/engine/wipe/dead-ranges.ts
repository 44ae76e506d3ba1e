/** Finds the bytes of an extent that nothing needs: dead payloads, and all that follows the last group. */

import { groupBytes, groupEnd } from '../../../core/chunk/group.ts'
import { alignUp, firstGroupOffset, sectorBytes } from '../../../core/chunk/position.ts'
import type { Location } from '../../../core/chunk/record.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { ChunkIndex } from '../index/chunk-index.ts'
import type { HeldExtent } from '../log/extent-table.ts'
import { ExtentScanner } from '../log/extent-walk.ts'
import type { OpenDisk } from '../parts.ts'

/** For the rate limit: what the scan reads at a group's head, and the cost of one index lookup. */
const headCostBytes = 128 * 1024
const lookupCostBytes = 1024

export interface WipeWork {
  /** Aligned, and of `scanBufferBytes`. */
  readonly buffer: Uint8Array
  /** Waits for the rate limit. Throws if the work must stop. */
  pace(bytes: number): Promise<void>
}

/** Ascending byte ranges. An extent may have millions, so they are no objects. */
export interface DeadRanges {
  readonly starts: number[]
  readonly ends: number[]
  /** The bytes that the index has in the scanned part. */
  liveBytes: number
}

/** Where the space for groups ends. A truncated file has lost its second header. */
export function groupsEndOf({ header, file }: HeldExtent): number {
  return Math.min((header?.size ?? file.size) - sectorBytes, file.size - (file.size % sectorBytes))
}

async function stateOf(index: ChunkIndex, id: ChunkId, at: Location): Promise<'live' | 'dead' | 'unknown'> {
  const known = await index.get(id, true)
  if (known.kind === 'damaged') return 'unknown'
  const place = known.kind === 'held' ? known.record.location : undefined
  if (place?.extent === at.extent && place.payload === at.payload) return 'live'
  return (await index.isQuarantined(id, at.extent, at.payload)) ? 'live' : 'dead'
}

/** Scans up to `until`. Undefined if damage hides what a part of the extent holds. */
export async function findDeadRanges(
  { parts, sum }: OpenDisk,
  held: HeldExtent,
  until: number,
  work: WipeWork,
): Promise<DeadRanges | undefined> {
  const scanner = new ExtentScanner(held, sum, work.buffer, 'direct')
  const found: DeadRanges = { starts: [], ends: [], liveBytes: 0 }
  const add = (start: number, end: number): void => {
    found.starts.push(start)
    found.ends.push(end)
  }
  let at = firstGroupOffset
  for await (const group of scanner.groups(at, until)) {
    const { contents, whole } = await scanner.contents(group)
    if (!whole || group.offset !== at) return undefined
    await work.pace(Math.min(groupBytes(group), headCostBytes) + contents.length * lookupCostBytes)
    for (const { record, location, inline } of contents) {
      if (record.kind !== 'put') continue
      const state = await stateOf(parts.index, record.id, location)
      if (state === 'unknown') return undefined
      if (state === 'live') found.liveBytes += location.span
      else if (inline === undefined) add(location.payload, location.payload + alignUp(record.length))
      else if (inline.some((byte) => byte !== 0)) add(location.payload, location.payload + inline.length)
    }
    at = groupEnd(group).offset
  }
  // An earlier use of the file, a torn write or an abandoned early write may have left bytes there.
  if (at < until) add(at, until)
  return found
}
