/** The metadata and the chunks of one point of an archive. */

import { failRead } from '../archive/get/manifests.ts'
import type { Archive, Batches, Point, PointList } from '../archive/types.ts'
import type { PageChunk } from '../core/meta/schema/records.ts'
import { decodeLocation, locationKey } from '../core/archive/records.ts'
import { StoreError } from '../model/errors.ts'
import { type Gap, noUnnamed } from './coverage.ts'
import type { ChunkSource, ExportSource } from './types.ts'

async function* alone(chunk: PageChunk): Batches<PageChunk> {
  yield [chunk]
}

function chunksOf(archive: Archive, point: Point, others: readonly Point[], gaps: readonly Gap[]): ChunkSource {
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
    coverage: async () => ({ gaps, unnamed: noUnnamed, otherDisks: [] }),
  }
}

/** `passed` are the ids of unreadable points that were wanted instead, and `leftOut` the wanted buckets that it excludes. */
export function gapsOfPoint({ id }: Point, passed: readonly string[], leftOut: readonly string[]): Gap[] {
  return [
    ...passed.map(
      (later): Gap => ({
        kind: 'point',
        problem: `the later point ${later} cannot be read`,
        advice: `use --disk or another archive for the later changes. To accept their loss, give --point ${id} and a new target`,
      }),
    ),
    ...leftOut.map(
      (name): Gap => ({
        kind: 'bucket',
        problem: `the archive leaves out bucket ${name}, so its objects are not exported`,
        advice: 'use --disk for the buckets that the archive leaves out. To accept their loss, name the other buckets',
      }),
    ),
  ]
}

/** The other points of `list` may have an intact copy of a damaged chunk. */
export function archiveSource(
  archive: Archive,
  list: PointList,
  point: Point,
  gaps: readonly Gap[] = [],
): ExportSource {
  const others = list.points.filter((other) => other !== point).reverse()
  return {
    records: archive.table(point.records),
    chunks: chunksOf(archive, point, others, gaps),
    masterKeys: archive.masterKeys(),
  }
}
