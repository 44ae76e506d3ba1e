/** Finds the chunks at an offset of a multipart object in one call. Parallel downloads make one such call for each range. */

import type { PageChunk } from '../../core/meta/schema/records.ts'
import { groupRecord, type PartRecord, tableRecord, uploadKeys } from '../../core/meta/schema/upload-records.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { MetaPoints, MetaQueries } from '../state/queries.ts'
import { chunkStart, pageOf, partsWithin, type StoredPage, type Tables } from './composite.ts'

/** Each chunk may be a part of its own. More reads than this leave the event loop. */
const pointReadsMax = 16

interface ChunkPlace {
  readonly page: number
  readonly chunk: number
  readonly offset: number
}

/** The chunk that holds byte `offset`. Undefined if a record is gone. Throws INVALID_ARGUMENT beyond the end. */
export async function placeOf(
  tables: Tables,
  storedPage: StoredPage,
  id: string,
  offset: number,
): Promise<ChunkPlace | undefined> {
  const placed = await partsWithin(tables, id, 'size', offset, offset + 1)
  if (placed === undefined) return undefined
  const [part] = placed
  if (part === undefined) throw new StoreError('INVALID_ARGUMENT', `offset ${offset} is beyond the end of the object`)
  const start = await chunkStart(storedPage, part, offset)
  const { pageChunksMax } = limits
  return (
    start && { page: Math.floor(start.chunks / pageChunksMax), chunk: start.chunks % pageChunksMax, offset: start.size }
  )
}

/** Enough for a few parallel downloads of the largest objects. */
const groupsKeptMax = 256
const keptGroups = new WeakMap<MetaPoints, Map<string, readonly PartRecord[]>>()

/** The groups of a completed upload never change, and decoding one costs as much as the rest of the call. */
function tablesOf(points: MetaPoints, id: string): Tables {
  const table = points.records.get(uploadKeys.table(id), tableRecord)
  const kept = keptGroups.get(points) ?? new Map<string, readonly PartRecord[]>()
  keptGroups.set(points, kept)
  const partGroup: Tables['partGroup'] = async (_id, group) => {
    const name = `${id}/${group}`
    const parts = kept.get(name) ?? points.records.get(uploadKeys.group(id, group), groupRecord)
    if (kept.size >= groupsKeptMax && !kept.has(name)) kept.clear()
    if (parts !== undefined) kept.set(name, parts)
    return parts
  }
  return { partTable: async () => table, partGroup }
}

/** At most `count` chunks of one page. Like `placeOf` otherwise. */
export async function chunksAt(
  { points, queries }: { readonly points: MetaPoints; readonly queries: MetaQueries },
  id: string,
  offset: number,
  count: number,
): Promise<{ place: ChunkPlace; chunks: readonly PageChunk[] } | undefined> {
  const tables = tablesOf(points, id)
  const storedPage: StoredPage =
    count > pointReadsMax ? queries.page : async (manifest, page) => points.page(manifest, page)
  const place = await placeOf(tables, storedPage, id, offset)
  if (place === undefined) return undefined
  const section = { from: place.chunk, to: Math.min(limits.pageChunksMax, place.chunk + count) }
  const chunks = await pageOf(tables, storedPage, id, place.page, section)
  return chunks && { place, chunks }
}
