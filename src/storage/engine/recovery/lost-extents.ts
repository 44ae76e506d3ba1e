/**
 * Finds missing or truncated extent files, and the chunks lost with them.
 *
 * No checksum reveals such a loss until a read, so startup compares the names of all files, and the sizes of the newest,
 * with the index (extent-sizes.ts covers the other sizes). A header is
 * read only from a file of unusual size, and the index is scanned only after a mismatch. Extents begun after the last
 * checkpoint are not covered: replay notices their loss, because the log ends before the indexed position.
 */

import type { ChunkRecord } from '../../../core/chunk/index-record.ts'
import { firstGroupOffset, sectorBytes } from '../../../core/chunk/position.ts'
import type { Location } from '../../../core/chunk/record.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { ExtentFiles } from '../../../ports/extents.ts'
import type { ChunkIndex } from '../index/chunk-index.ts'
import type { ExtentTable } from '../log/extent-table.ts'
import { ExtentScanner, scanBufferBytes } from '../log/extent-walk.ts'
import { FailedReads } from './failed-reads.ts'
import { readExtentHeader } from '../log/read-header.ts'
import { TransientReadError } from './read-errors.ts'

/** Records checked and quarantined per batch. */
const pageRecords = 256

/** Current sizes of truncated extents, by sequence number; 0 if the file is gone. */
export type LostExtents = ReadonlyMap<number, number>

/**
 * Compares the `wanted` extents with their files. A file of `sizeUsual`, the size of new extents, counts as complete.
 */
export async function findLostExtents(
  files: ExtentFiles,
  table: ExtentTable,
  wanted: Iterable<number>,
  sizeUsual: number,
): Promise<LostExtents> {
  const lost = new Map<number, number>()
  for (const sequence of [...wanted].sort((a, b) => a - b)) {
    const size = await files.sizeOf(sequence)
    // Another disk's file may have its name.
    const there = size !== undefined && table.has(sequence)
    if (there && size === sizeUsual) continue
    if (!there) lost.set(sequence, 0)
    else if (await isShort(table, sequence)) lost.set(sequence, size)
  }
  return lost
}

/** True if a file unknown to the index holds part of the log. Throws if read errors leave that open. */
export async function hasGroups(files: ExtentFiles, number: number, sum: Sum): Promise<boolean> {
  const file = await files.open(number)
  try {
    const header = await readExtentHeader(file, sum)
    const reads = new FailedReads()
    const held = reads.follow({ sequence: number, file, header, release: () => undefined })
    const walk = new ExtentScanner(held, sum, new Uint8Array(scanBufferBytes), 'correcting')
    const first = await walk.groups(firstGroupOffset, file.size - sectorBytes).next()
    if (first.done === true && reads.any) throw new TransientReadError(`extent ${number} cannot be read`)
    return first.done !== true
  } finally {
    await file.close()
  }
}

/** The rebuild reason for an extent that reappeared. */
export function cameBack(number: number): string {
  return `extent ${number} was missing when the index was made, and is back`
}

/** True if the file is smaller than its header says, or both headers are damaged. False if they are unreadable. */
async function isShort(table: ExtentTable, sequence: number): Promise<boolean> {
  const held = await table.hold(sequence).catch((error: unknown) => {
    if (error instanceof TransientReadError) return 'unreadable' as const
    throw error
  })
  if (held === 'unreadable') return false
  if (held === undefined) return true
  const short = held.header === undefined || held.header.size > held.file.size
  held.release()
  return short
}

/** A finding if the location's file is missing or ends before the chunk does. */
export function lostAt(lost: LostExtents, location: Location, length: number): string | undefined {
  const size = lost.get(location.extent)
  if (size === undefined) return undefined
  if (size === 0) return `its extent ${location.extent} is missing`
  return location.payload + length > size ? `its extent ${location.extent} was cut to ${size} bytes` : undefined
}

/** Calls `found` for each indexed chunk that has a finding, until `stopped`. Returns their count. */
export async function walkLost(
  index: ChunkIndex,
  findingOf: (record: ChunkRecord) => string | undefined,
  found: (id: ChunkId, record: ChunkRecord, finding: string) => Promise<void>,
  stopped: () => boolean,
): Promise<number> {
  let count = 0
  for (let from = 0; ;) {
    const page = await index.records(from, pageRecords)
    const hits: Promise<void>[] = []
    for (const { id, record } of page) {
      const finding = record === undefined ? undefined : findingOf(record)
      if (record !== undefined && finding !== undefined) hits.push(found(id, record, finding))
    }
    count += hits.length
    // Wait for all, even after a failure, so that none runs unattended.
    for (const end of await Promise.allSettled(hits)) if (end.status === 'rejected') throw end.reason
    const last = page.at(-1)
    if (last === undefined || page.length < pageRecords || stopped()) return count
    from = last.id + 1
  }
}
