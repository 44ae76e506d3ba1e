/** Reads the objects of a bucket and the chunks of an object in bounded steps. */

import { concatBytes, utf8 } from '../../../base/bytes.ts'
import type { WalkCursor } from '../../../core/meta/conversion/schema.ts'
import { sequenceOf } from '../../../core/meta/objects/versions.ts'
import { keys } from '../../../core/meta/schema/keys.ts'
import type { ChunkRecord, ObjectRecord } from '../../../core/meta/schema/records.ts'
import type { ChunkId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import type { MetaQueries } from '../../state/queries.ts'

/** Few, because the node answers no client while it decodes them. */
export const stepRecords = 128
const noBytes = new Uint8Array(0)

export interface ListedObject {
  readonly key: string
  readonly object: ObjectRecord
}

/** A chunk with its place in the object, as `sealStripe` names it. */
export interface PlacedChunk {
  readonly id: ChunkId
  readonly part: number
  readonly page: number
  readonly record: ChunkRecord
}

function after(position: Uint8Array): Uint8Array {
  return concatBytes([position, Uint8Array.of(0)])
}

interface ObjectPage {
  readonly listed: readonly ListedObject[]
  /** Includes delete markers, which are not listed. */
  readonly records: number
  readonly next: WalkCursor
}

/** One step of a walk over the current objects, and then the older versions. */
export async function objectsAt(
  queries: MetaQueries,
  bucket: number,
  { range, from }: WalkCursor,
): Promise<ObjectPage> {
  if (range === 'current') {
    const entries = await queries.objects(bucket, noBytes, from, stepRecords)
    const last = entries[stepRecords - 1]
    return {
      listed: entries.map(({ key, record }) => ({ key, object: record })),
      records: entries.length,
      next: last ? { range, from: after(utf8(last.key)) } : { range: 'history', from: noBytes },
    }
  }
  const entries = await queries.history(bucket, noBytes, from, stepRecords)
  const last = entries[stepRecords - 1]
  const lastKey = last && keys.history(bucket, last.key, sequenceOf(last.record.object))
  return {
    listed: entries.flatMap(({ key, record }) => (record.isMarker ? [] : [{ key, object: record.object }])),
    records: entries.length,
    next: lastKey
      ? { range, from: after(lastKey.subarray(keys.historyStart(bucket).length)) }
      : { range: 'end', from: noBytes },
  }
}

/** The chunks of a plain or composite manifest, in order. Records that were dropped meanwhile are left out. */
export async function* chunksOf(
  queries: MetaQueries,
  manifest: string,
  chunks: number,
): AsyncGenerator<PlacedChunk[], void, void> {
  const table = await queries.partTable(manifest)
  if (table === undefined) yield* chunksOfPart(queries, { number: 0, manifest, chunks })
  for (const { group } of table?.groups ?? []) {
    for (const part of (await queries.partGroup(manifest, group)) ?? []) yield* chunksOfPart(queries, part)
  }
}

async function* chunksOfPart(
  queries: MetaQueries,
  part: { readonly number: number; readonly manifest: string; readonly chunks: number },
): AsyncGenerator<PlacedChunk[], void, void> {
  for (let page = 0; page * limits.pageChunksMax < part.chunks; page++) {
    const listed = (await queries.page(part.manifest, page)) ?? []
    for (let at = 0; at < listed.length; at += stepRecords) {
      const ids = listed.slice(at, at + stepRecords).map(({ id }) => id)
      const records = await queries.chunks(ids)
      yield ids.flatMap((id, i) => {
        const record = records[i]
        return record === undefined ? [] : [{ id, part: part.number, page, record }]
      })
    }
  }
}
