/** Lists the buckets and the current objects of the metadata. */

import { forEach, mapped, scanPrefix } from '../../archive/image/records.ts'
import type { Batches, Table } from '../../archive/types.ts'
import { decode } from '../../base/schema.ts'
import { keyParts, keys } from '../../core/meta/schema/keys.ts'
import { bucketRecord, type ObjectRecord, objectRecord } from '../../core/meta/schema/records.ts'

export interface Bucket {
  readonly name: string
  readonly number: number
}

export interface StoredObject {
  readonly bucket: string
  readonly key: string
  readonly record: ObjectRecord
}

/** Includes the bucket of the volumes. */
export async function bucketsOf(records: Table): Promise<Bucket[]> {
  const buckets: Bucket[] = []
  await forEach(scanPrefix(records, keys.bucket('')), ({ key, value }) => {
    buckets.push({ name: keyParts.bucketName(key), number: decode(bucketRecord, value).number })
  })
  return buckets
}

/** In the order of the keys' bytes. */
export function objectsOf(records: Table, { name, number }: Bucket, prefix = ''): Batches<StoredObject> {
  return mapped(scanPrefix(records, keys.object(number, prefix)), ({ key, value }) => ({
    bucket: name,
    key: keyParts.objectKey(key),
    record: decode(objectRecord, value),
  }))
}
