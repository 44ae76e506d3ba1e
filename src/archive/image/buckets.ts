/** Reads what decides the space of a restore from the records of a point, before they are loaded. */

import { decode } from '../../base/schema.ts'
import { bucketKeys } from '../../core/meta/schema/bucket-settings.ts'
import { keyAfterPrefix, keys } from '../../core/meta/schema/keys.ts'
import { bucketRecord } from '../../core/meta/schema/records.ts'
import { bucketErasureRecord, erasureKeys } from '../../core/meta/stripes/schema.ts'
import type { Scheme } from '../../model/erasure/scheme.ts'
import type { Table } from '../types.ts'

export interface PointBuckets {
  /** `scheme`: the bucket's erasure coding policy. */
  readonly sizes: readonly { readonly bytes: number; readonly scheme?: Scheme | undefined }[]
  readonly hasLifecycleRules: boolean
}

export async function bucketsIn(table: Table): Promise<PointBuckets> {
  const below = (gte: Uint8Array): ReturnType<Table['scan']> => table.scan({ gte, lt: keyAfterPrefix(gte) ?? gte })
  const schemes = new Map<string, Scheme | undefined>()
  for await (const batch of below(erasureKeys.bucket(0).subarray(0, 1))) {
    for (const { name, policy } of batch.map(({ value }) => decode(bucketErasureRecord, value)))
      schemes.set(name, policy[0])
  }
  const sizes: PointBuckets['sizes'][number][] = []
  const first = keys.bucket('')
  for await (const batch of below(first)) {
    for (const { key, value } of batch) {
      const scheme = schemes.get(String.fromCharCode(...key.subarray(first.length)))
      sizes.push({ bytes: decode(bucketRecord, value).bytes, scheme })
    }
  }
  let hasLifecycleRules = false
  for await (const batch of below(bucketKeys.document('lifecycle', ''))) hasLifecycleRules ||= batch.length > 0
  return { sizes, hasLifecycleRules }
}
