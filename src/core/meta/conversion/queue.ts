/**
 * Keeps a bucket's conversion queue in step with its versions and its policy.
 *
 * Invariants: a version with chunks left to convert is queued, or the walk has yet to reach it. A destroyed version
 * leaves the queue, so the queue never outgrows the bucket. Without a record nothing is written.
 */

import { erasureLimits } from '../../../model/erasure/scheme.ts'
import { totalLeft } from '../refuse.ts'
import type { ObjectRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'
import {
  conversionKeys,
  type ConversionRecord,
  conversionRecord,
  type QueuedVersion,
  queuedVersion,
  walkStart,
} from './schema.ts'

/** A stripe has at least as many data members as parity members. */
export function mayFormStripe({ chunks }: ObjectRecord): boolean {
  return chunks >= erasureLimits.parityMin
}

export function getConversion(tx: Transaction, bucket: number): ConversionRecord | undefined {
  return tx.get(conversionKeys.bucket(bucket), conversionRecord)
}

export function putConversion(tx: Transaction, bucket: number, record: ConversionRecord): void {
  if (record.hasPolicy || record.objects + record.parked > 0)
    tx.put(conversionKeys.bucket(bucket), conversionRecord, record)
  else tx.del(conversionKeys.bucket(bucket))
}

/** Versions that have left the queue may need conversion again: the policy was set, or a stripe returned to replicas. */
export function restartConversion(tx: Transaction, bucket: number, hasPolicy: boolean): void {
  const record = getConversion(tx, bucket)
  if (record === undefined || !(hasPolicy || record.hasPolicy)) return
  putConversion(tx, bucket, { ...record, hasPolicy, epoch: tx.index, cursor: walkStart, walked: 0 })
}

export function enqueue(tx: Transaction, bucket: number, version: QueuedVersion, isParked = false): void {
  if (getConversion(tx, bucket)?.hasPolicy !== true) return
  dequeue(tx, bucket, version)
  tx.put(conversionKeys.version(bucket, isParked, version), queuedVersion, version)
  count(tx, bucket, version, isParked, 1)
  if (!isParked) tx.effect({ kind: 'queuedForErasure', bucket, modifiedMs: version.modifiedMs })
}

/** False if the version was not queued. */
export function dequeue(tx: Transaction, bucket: number, version: QueuedVersion): boolean {
  if (getConversion(tx, bucket) === undefined) return false
  for (const isParked of [false, true]) {
    const at = conversionKeys.version(bucket, isParked, version)
    const found = tx.get(at, queuedVersion)
    if (found?.manifest !== version.manifest) continue
    tx.del(at)
    count(tx, bucket, found, isParked, -1)
    return true
  }
  return false
}

function count(tx: Transaction, bucket: number, { size }: QueuedVersion, isParked: boolean, sign: 1 | -1): void {
  const record = getConversion(tx, bucket) as ConversionRecord
  const add = (total: number, amount: number): number => totalLeft(tx, total + sign * amount, 'queued versions')
  const totals = isParked
    ? { parked: add(record.parked, 1) }
    : { objects: add(record.objects, 1), bytes: add(record.bytes, size) }
  putConversion(tx, bucket, { ...record, ...totals })
}
