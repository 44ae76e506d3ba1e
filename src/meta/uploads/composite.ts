/**
 * Reads a composite manifest: as pages of 512 chunks like any other manifest, by byte, or by part.
 *
 * A composite never changes, so its records need not come from one index. It loses records only after its grace period
 * in the trash. Each function then resolves to undefined, and never to a partial answer.
 */

import type { PageChunk } from '../../core/meta/schema/records.ts'
import type { PartRecord } from '../../core/meta/schema/upload-records.ts'
import { plainLength } from '../../core/object/encrypted-size.ts'
import { limits } from '../../model/limits.ts'
import type { UploadQueries } from './queries.ts'

export type Tables = Pick<UploadQueries, 'partTable' | 'partGroup'>

/** The parts, plain bytes and chunks before a point of the object. */
interface Position {
  readonly parts: number
  readonly size: number
  readonly chunks: number
}

/** Positions in a page. `to` is not included. */
export interface PageSection {
  readonly from: number
  readonly to: number
}

export const wholePage: PageSection = { from: 0, to: limits.pageChunksMax }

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

/** Reads the page record of a part's manifest. */
export type StoredPage = (manifest: string, page: number) => Promise<readonly PageChunk[] | undefined>

/** The chunks and plain bytes before the chunk that holds byte `offset`, which lies in that part. */
export async function chunkStart(
  storedPage: StoredPage,
  { part, start }: PlacedPart,
  offset: number,
): Promise<Omit<Position, 'parts'> | undefined> {
  let { size, chunks } = start
  for (let page = 0; part.chunks > 1; page++) {
    const stored = await storedPage(part.manifest, page)
    if (stored === undefined) return undefined
    for (const { length } of stored) {
      const end = size + (part.storedSize === part.size ? length : plainLength(length))
      if (end > offset) return { size, chunks }
      size = end
      chunks++
    }
  }
  return start
}

/** A section of a page of any manifest. Of a composite, it reads only the parts that hold the section. */
export async function pageOf(
  tables: Tables,
  storedPage: StoredPage,
  id: string,
  page: number,
  section: PageSection,
): Promise<readonly PageChunk[] | undefined> {
  const stored = await storedPage(id, page)
  if (stored !== undefined) return stored.slice(section.from, section.to)
  const { pageChunksMax } = limits
  const [first, end] = [page * pageChunksMax + section.from, page * pageChunksMax + section.to]
  const parts = await partsWithin(tables, id, 'chunks', first, end)
  if (parts === undefined || parts.length === 0) return undefined
  const reads: Promise<readonly PageChunk[] | undefined>[] = []
  for (const { part, start } of parts) {
    const from = Math.max(0, first - start.chunks)
    const to = Math.min(part.chunks, end - start.chunks)
    for (let at = from - (from % pageChunksMax); at < to; at += pageChunksMax) {
      const read = storedPage(part.manifest, at / pageChunksMax)
      reads.push(read.then((chunks) => chunks?.slice(Math.max(0, from - at), to - at)))
    }
  }
  const pieces = await Promise.all(reads)
  return pieces.includes(undefined) ? undefined : pieces.flatMap((chunks) => chunks ?? [])
}
