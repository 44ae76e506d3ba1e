/**
 * Finds the chunks that a rebuild would lose: they are indexed, but their group header or record is damaged or their
 * extent is gone. One scan of the log finds the gaps, and one of the index finds the chunks in them.
 */

import { groupEnd } from '../../../core/chunk/group.ts'
import { firstGroupOffset, sectorBytes } from '../../../core/chunk/position.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { ExtentFile, ExtentFiles } from '../../../ports/extents.ts'
import type { ChunkIndex } from '../index/chunk-index.ts'
import { ExtentScanner, scanBufferBytes } from '../log/extent-walk.ts'
import { readExtentHeader } from '../log/read-header.ts'

const pageRecords = 512

/** Offsets in an extent where no record can be read, `to` exclusive. */
interface Gap {
  readonly from: number
  readonly to: number
}

async function gapsOf(file: ExtentFile, sum: Sum, buffer: Uint8Array): Promise<Gap[]> {
  const header = await readExtentHeader(file, sum)
  const walk = new ExtentScanner({ sequence: file.number, file, header, release: () => undefined }, sum, buffer)
  const gaps: Gap[] = []
  let at = firstGroupOffset
  for await (const group of walk.groups(at, file.size - sectorBytes)) {
    if (at < group.offset) gaps.push({ from: at, to: group.offset })
    const { contents, whole } = await walk.contents(group)
    at = groupEnd(group).offset
    if (whole) continue
    let from = group.offset
    for (const { location } of contents) {
      gaps.push({ from, to: group.offset + location.record })
      from = group.offset + location.record + 1
    }
    gaps.push({ from, to: at })
  }
  return [...gaps, { from: at, to: Number.POSITIVE_INFINITY }]
}

/** By extent. */
export type Gaps = ReadonlyMap<number, readonly Gap[]>

/** The ranges of the log with no readable records. Throws if an extent cannot be opened or read. */
export async function gapsOfLog(extents: ExtentFiles, sum: Sum): Promise<Gaps> {
  const gaps = new Map<number, readonly Gap[]>()
  const buffer = new Uint8Array(scanBufferBytes)
  for (const number of await extents.list()) {
    const file = await extents.open(number)
    try {
      gaps.set(number, await gapsOf(file, sum, buffer))
    } finally {
      await file.close()
    }
  }
  return gaps
}

/** The indexed chunks in `gaps` whose bytes still exist, in the index or after the damaged head. */
export async function hiddenChunks(index: ChunkIndex, gaps: Gaps): Promise<ChunkId[]> {
  const hidden: ChunkId[] = []
  for (let from: ChunkId | undefined = 0; from !== undefined;) {
    const page = await index.records(from, pageRecords)
    for (const { id, record } of page) {
      if (record === undefined) continue
      const { extent, group, record: head } = record.location
      const own = gaps.get(extent)
      const isHidden = own?.some((gap) => gap.from <= group + head && group + head < gap.to)
      if (isHidden ?? record.inline !== undefined) hidden.push(id)
    }
    const last = page.at(-1)
    from = last === undefined || page.length < pageRecords ? undefined : last.id + 1
  }
  return hidden
}
