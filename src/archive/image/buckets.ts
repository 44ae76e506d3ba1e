/** Reads what decides the space of a restore from the records of a point, before they are loaded. */

import { decode } from '../../base/schema.ts'
import { bucketKeys, documentRecord } from '../../core/meta/schema/bucket-settings.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { bucketRecord } from '../../core/meta/schema/records.ts'
import { bucketErasureRecord, erasureKeys } from '../../core/meta/stripes/schema.ts'
import type { Scheme } from '../../model/erasure/scheme.ts'
import { expiresData, type LifecycleRule } from '../../model/objects/bucket-config.ts'
import type { Table } from '../types.ts'
import { bucketIn, forEach, scanPrefix, versionIn } from './records.ts'

interface Share {
  readonly bytes: number
  /** Of the stripes that this data will be in. Undefined: it stays replicated. */
  readonly scheme?: Scheme | undefined
}

export interface PointBuckets {
  readonly sizes: readonly Share[]
  /** A lifecycle rule expires data. */
  readonly hasLifecycleRules: boolean
}

/** A stripe has m to k chunks of one object. So a small object gets a narrow stripe, or none. */
async function codedShares(table: Table, bucket: number, { k, m }: Scheme): Promise<Share[]> {
  const byWidth = Array<number>(k + 1).fill(0)
  for (const prefix of [keys.object(bucket, ''), keys.historyStart(bucket)]) {
    await forEach(scanPrefix(table, prefix), (record) => {
      const { size, chunks } = versionIn(record)
      if (chunks < m) return
      const restBytes = (size * (chunks % k)) / chunks
      byWidth[k] = (byWidth[k] ?? 0) + size - restBytes
      byWidth[chunks % k] = (byWidth[chunks % k] ?? 0) + restBytes
    })
  }
  return byWidth.flatMap((bytes, width) => (width >= m && bytes > 0 ? { bytes, scheme: { k: width, m } } : []))
}

/** It reads all objects of the buckets that have a policy. */
export async function bucketsIn(table: Table): Promise<PointBuckets> {
  const policies = new Map<string, Scheme>()
  await forEach(scanPrefix(table, erasureKeys.bucket(0).subarray(0, 1)), ({ value }) => {
    const { name, policy } = decode(bucketErasureRecord, value)
    if (policy[0] !== undefined) policies.set(name, policy[0])
  })
  const coded: Share[] = []
  for (const [name, scheme] of policies) {
    const bucket = await bucketIn(table, name)
    if (bucket !== undefined) coded.push(...(await codedShares(table, bucket.number, scheme)))
  }
  let restBytes = -coded.reduce((sum, { bytes }) => sum + bytes, 0)
  await forEach(
    scanPrefix(table, keys.bucket('')),
    ({ value }) => void (restBytes += decode(bucketRecord, value).bytes),
  )
  let hasLifecycleRules = false
  await forEach(scanPrefix(table, bucketKeys.document('lifecycle', '')), ({ value }) => {
    hasLifecycleRules ||= (JSON.parse(decode(documentRecord, value).json) as LifecycleRule[]).some(expiresData)
  })
  return { sizes: [{ bytes: Math.max(0, restBytes) }, ...coded], hasLifecycleRules }
}
