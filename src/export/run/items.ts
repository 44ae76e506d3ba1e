/** Turns the wanted buckets and prefixes into the files of an export. */

import { scanPrefix } from '../../archive/image/records.ts'
import type { Batches, Table } from '../../archive/types.ts'
import { toHex } from '../../base/bytes.ts'
import { closest } from '../../base/suggest.ts'
import { plainSizeOf, s3EtagOf, versionIdOf } from '../../core/meta/objects/versions.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import type { ObjectRecord } from '../../core/meta/schema/records.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { quote, volumesBucket } from '../../model/names.ts'
import { volumesFolder } from '../../model/rescue/export-names.ts'
import { StoredVolume } from '../objects/volumes.ts'
import { type Bucket, bucketsOf, objectsOf, type StoredObject } from '../objects/walk.ts'
import { mayBeFolder, safePath } from './paths.ts'
import type { ExportFile, ObjectFacts } from './target.ts'

/** The objects of one bucket whose keys begin with `prefix`. */
export interface Range {
  readonly bucket: Bucket
  readonly prefix: string
}

export type Item = ExportFile & ({ readonly record: ObjectRecord } | { readonly volume: StoredVolume })

export function folderOf({ name }: Bucket): string {
  return name === volumesBucket ? volumesFolder : name
}

async function hasKeys(records: Table, { bucket, prefix }: Range): Promise<boolean> {
  for await (const batch of scanPrefix(records, keys.object(bucket.number, prefix))) if (batch.length > 0) return true
  return false
}

/** `wanted` has names such as `BUCKET/PREFIX`. Without any, all is wanted. Throws NOT_FOUND for a name that matches nothing. */
export async function rangesOf(records: Table, wanted: readonly string[]): Promise<Range[]> {
  const buckets = await bucketsOf(records)
  if (wanted.length === 0) return buckets.map((bucket) => ({ bucket, prefix: '' }))
  const ranges: Range[] = []
  // In this order, a prefix comes before those that it includes.
  for (const text of wanted.toSorted()) {
    const [name = '', ...path] = text.split('/')
    const bucket = buckets.find((one) => folderOf(one) === name)
    if (bucket === undefined) {
      const suggestion = closest(name, buckets.map(folderOf))
      throw new StoreError('NOT_FOUND', `the metadata has no bucket ${quote(name)}`, {
        details: suggestion === undefined ? {} : { suggestion },
      })
    }
    const range = { bucket, prefix: path.join('/') }
    if (range.prefix !== '' && !(await hasKeys(records, range))) {
      throw new StoreError('NOT_FOUND', `the metadata has nothing that begins with ${quote(text)}`)
    }
    if (!ranges.some((other) => other.bucket === bucket && range.prefix.startsWith(other.prefix))) ranges.push(range)
  }
  return ranges
}

function factsOf(record: ObjectRecord): ObjectFacts {
  const { contentType, metadata, attributes } = record
  // Only such an object's etag can be computed from its file.
  const hasPlainChunks =
    (attributes?.encryption ?? attributes?.parts ?? attributes?.s3Etag) === undefined &&
    record.chunks === Math.ceil(record.size / limits.chunkBytesDefault)
  return {
    etag: s3EtagOf(record),
    versionId: versionIdOf(record),
    contentType,
    metadata: Object.fromEntries(metadata.pairs().map(({ name, value }) => [name, value])),
    tags: attributes?.tags ?? {},
    headers: attributes?.headers ?? {},
    ...(attributes?.encryption && { encryption: attributes.encryption.kind }),
    ...(hasPlainChunks && { contentTag: toHex(record.etag) }),
  }
}

function objectItem({ bucket, key, record }: StoredObject, hidesFolder: boolean): Item {
  const size = plainSizeOf(record)
  // Many S3 clients store an empty folder this way.
  const isFolder = size === 0 && key.endsWith('/')
  return {
    kind: isFolder ? 'folder' : 'object',
    bucket,
    key,
    path: hidesFolder && !isFolder ? undefined : safePath(bucket, isFolder ? key.slice(0, -1) : key),
    size,
    modifiedMs: record.modifiedMs,
    content: toHex(record.etag),
    facts: () => factsOf(record),
    record,
  }
}

async function* objectItems(records: Table, { bucket, prefix }: Range): Batches<Item> {
  let last: StoredObject | undefined
  for await (const batch of objectsOf(records, bucket, prefix)) {
    const items: Item[] = []
    for (const next of batch) {
      if (last !== undefined) {
        // If `a` took its name, all of `a/` would lose theirs.
        const hidesFolder =
          mayBeFolder(last.key, next.key) && (await hasKeys(records, { bucket, prefix: `${last.key}/` }))
        items.push(objectItem(last, hidesFolder))
      }
      last = next
    }
    yield items
  }
  if (last !== undefined) yield [objectItem(last, false)]
}

async function* volumeItems(records: Table, { bucket, prefix }: Range): Batches<Item> {
  for await (const batch of objectsOf(records, bucket, prefix)) {
    for (const object of batch) {
      const volume = await StoredVolume.of(records, bucket, object)
      if (volume?.isReady !== true) continue
      const { name: key, size, changed } = volume
      const path = safePath(volumesFolder, `${key}.img`)
      const { modifiedMs, version } = changed
      const content = `${version}-${modifiedMs}`
      yield [{ kind: 'volume', bucket: volumesFolder, key, path, size, modifiedMs, content, facts: () => ({}), volume }]
    }
  }
}

export async function* itemsOf(records: Table, ranges: readonly Range[]): Batches<Item> {
  for (const range of ranges) yield* (range.bucket.name === volumesBucket ? volumeItems : objectItems)(records, range)
}
