/** Typed reads of the records of multipart uploads. They are part of `MetaQueries`. */

import { concatBytes } from '../../base/bytes.ts'
import { decode, type Schema } from '../../base/schema.ts'
import { keyAfterPrefix, prefixEnd } from '../../core/meta/schema/keys.ts'
import {
  type BucketUploadsRecord,
  bucketUploadsRecord,
  groupRecord,
  type PartOwnerRecord,
  partOwnerRecord,
  type PartRecord,
  type TableRecord,
  tableRecord,
  uploadKeyParts,
  uploadKeys,
  type UploadRecord,
  uploadRecord,
} from '../../core/meta/schema/upload-records.ts'
import type { KvEntry, KvRange } from '../../ports/kv.ts'

export interface ListedUpload {
  readonly key: string
  readonly id: string
  readonly record: UploadRecord
}

export interface UploadQueries {
  multipartUpload(bucketNumber: number, key: string, id: string): Promise<UploadRecord | undefined>
  /** Open uploads whose keys start with `prefix`, by key and id. `from` is inclusive: a key, NUL and an id, or less. */
  multipartUploads(bucketNumber: number, prefix: Uint8Array, from: Uint8Array, limit: number): Promise<ListedUpload[]>
  /** Buckets that have open uploads, by number. */
  bucketsWithUploads(from: number, limit: number): Promise<{ number: number; record: BucketUploadsRecord }[]>
  /** Undefined for the manifest of a single put. */
  partTable(id: string): Promise<TableRecord | undefined>
  partGroup(id: string, group: number): Promise<readonly PartRecord[] | undefined>
  /** Undefined unless a part table refers to the manifest. */
  partOwner(manifest: string): Promise<PartOwnerRecord | undefined>
}

interface Reader {
  get(key: Uint8Array): Promise<Uint8Array | undefined>
  iterate(range: KvRange): AsyncIterable<KvEntry>
}

export function createUploadQueries(current: () => Reader): UploadQueries {
  async function one<T>(key: Uint8Array, schema: Schema<T>): Promise<T | undefined> {
    const value = await current().get(key)
    return value === undefined ? undefined : decode(schema, value)
  }

  async function scan<T>(gte: Uint8Array, prefix: Uint8Array, limit: number, take: (entry: KvEntry) => T) {
    const out: T[] = []
    const lt = keyAfterPrefix(prefix) ?? prefixEnd('M')
    for await (const entry of current().iterate({ gte, lt, limit })) out.push(take(entry))
    return out
  }

  return {
    multipartUpload: (bucketNumber, key, id) => one(uploadKeys.upload(bucketNumber, key, id), uploadRecord),
    multipartUploads: (bucketNumber, prefix, from, limit) => {
      const head = uploadKeys.uploadsOf(bucketNumber)
      return scan(concatBytes([head, from]), concatBytes([head, prefix]), limit, ({ key, value }) => ({
        ...uploadKeyParts.upload(key),
        record: decode(uploadRecord, value),
      }))
    },
    bucketsWithUploads: (from, limit) =>
      scan(uploadKeys.bucket(from), uploadKeys.buckets(), limit, ({ key, value }) => ({
        number: uploadKeyParts.bucket(key),
        record: decode(bucketUploadsRecord, value),
      })),
    partTable: (id) => one(uploadKeys.table(id), tableRecord),
    partGroup: (id, group) => one(uploadKeys.group(id, group), groupRecord),
    partOwner: (manifest) => one(uploadKeys.partOwner(manifest), partOwnerRecord),
  }
}
