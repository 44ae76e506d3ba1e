/** The metadata and the chunks of one point of an archive. */

import { failRead } from '../archive/get/manifests.ts'
import type { Archive, Batches, Point, PointList } from '../archive/types.ts'
import type { PageChunk } from '../core/meta/schema/records.ts'
import { decodeLocation, locationKey } from '../core/archive/records.ts'
import { StoreError } from '../model/errors.ts'
import type { ChunkSource, ExportSource } from './types.ts'

async function* alone(chunk: PageChunk): Batches<PageChunk> {
  yield [chunk]
}

function chunksOf(archive: Archive, point: Point, others: readonly Point[]): ChunkSource {
  const locations = archive.table(point.locations)
  return {
    read: async (chunk) => {
      try {
        for await (const [read] of archive.readChunks([point, ...others], alone(chunk))) {
          if (read !== undefined && 'bytes' in read) return read.bytes
          if (read !== undefined) throw new StoreError('DATA_LOST', read.error.message)
        }
      } catch (error) {
        failRead(error)
      }
      throw new StoreError('INTERNAL', 'the archive answers for each chunk')
    },
    has: async ({ id, length }) => {
      const key = locationKey(id)
      const value = await locations.get(key).catch(failRead)
      return value !== undefined && decodeLocation({ key, value }).length === length
    },
    absentDisks: async () => [],
    searchFurther: async () => undefined,
  }
}

/** The other points of `list` may have an intact copy of a damaged chunk. */
export function archiveSource(archive: Archive, list: PointList, point: Point): ExportSource {
  const others = list.points.filter((other) => other !== point).reverse()
  return {
    records: archive.table(point.records),
    chunks: chunksOf(archive, point, others),
    masterKeys: archive.masterKeys(),
  }
}
