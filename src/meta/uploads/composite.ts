/**
 * Reads a composite manifest: as pages of 512 chunks like any other manifest, by byte, or by part.
 *
 * A composite never changes, so its records need not come from one index. It loses records only after its grace period
 * in the trash. Each function then resolves to undefined, and never to a partial answer.
 */

import type { PageChunk } from '../../core/meta/schema/records.ts'
import type { PartRecord } from '../../core/meta/schema/upload-records.ts'
import { limits } from '../../model/limits.ts'
import type { UploadQueries } from './queries.ts'

type Tables = Pick<UploadQueries, 'partTable' | 'partGroup'>

/** The parts, plain bytes and chunks before a point of the object. */
interface Position {
  readonly parts: number
  readonly size: number
  readonly chunks: number
}

export interface PlacedPart {
  readonly part: PartRecord
  readonly start: Position
}

function advanced(start: Position, by: Position): Position {
  return { parts: start.parts + by.parts, size: start.size + by.size, chunks: start.chunks + by.chunks }
}

/** The parts that overlap [from, to), counted in `unit`. Only their groups are read. */
export async function partsWithin(
  tables: Tables,
  id: string,
  unit: keyof Position,
  from: number,
  to: number,
): Promise<PlacedPart[] | undefined> {
  const table = await tables.partTable(id)
  if (table === undefined) return undefined
  const overlaps = (start: Position, end: Position): boolean => Math.max(start[unit], from) < Math.min(end[unit], to)
  const found: PlacedPart[] = []
  let start: Position = { parts: 0, size: 0, chunks: 0 }
  for (const totals of table.groups) {
    const groupEnd = advanced(start, totals)
    const parts = overlaps(start, groupEnd) ? await tables.partGroup(id, totals.group) : []
    if (parts === undefined) return undefined
    for (const part of parts) {
      const end = advanced(start, { parts: 1, size: part.size, chunks: part.chunks })
      if (overlaps(start, end)) found.push({ part, start })
      start = end
    }
    start = groupEnd
  }
  return found
}

/** `storedPage` reads the page record of a part's manifest. */
export async function compositePage(
  tables: Tables,
  storedPage: (manifest: string, page: number) => Promise<readonly PageChunk[] | undefined>,
  id: string,
  page: number,
): Promise<readonly PageChunk[] | undefined> {
  const { pageChunksMax } = limits
  const first = page * pageChunksMax
  const parts = await partsWithin(tables, id, 'chunks', first, first + pageChunksMax)
  if (parts === undefined || parts.length === 0) return undefined
  const reads: Promise<readonly PageChunk[] | undefined>[] = []
  for (const { part, start } of parts) {
    const from = Math.max(0, first - start.chunks)
    const to = Math.min(part.chunks, first + pageChunksMax - start.chunks)
    for (let at = from - (from % pageChunksMax); at < to; at += pageChunksMax) {
      const read = storedPage(part.manifest, at / pageChunksMax)
      reads.push(read.then((chunks) => chunks?.slice(Math.max(0, from - at), to - at)))
    }
  }
  const pieces = await Promise.all(reads)
  return pieces.includes(undefined) ? undefined : pieces.flatMap((chunks) => chunks ?? [])
}
