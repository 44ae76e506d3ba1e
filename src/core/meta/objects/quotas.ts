/**
 * Bucket and cluster quotas on objects and logical bytes. Staged pages count once they are committed.
 *
 * Invariant: a commit is refused only if it increases a total and leaves it over quota. Shrinking is always allowed.
 */

import { type Before, mustBucketOrVolumes, type Usage } from './buckets.ts'
import { putCluster } from '../cluster.ts'
import type { Command } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import { bucketRecord } from '../schema/records.ts'
import { refuse } from '../refuse.ts'
import type { Transaction } from '../view.ts'

export function setQuota(tx: Transaction, body: Extract<Command, { kind: 'setQuota' }>): void {
  const { bucket: name, bytesMax, objectsMax } = body
  if (name === '') {
    putCluster(tx, { ...tx.cluster(), bytesMax, objectsMax })
    return
  }
  tx.put(keys.bucket(name), bucketRecord, { ...mustBucketOrVolumes(tx, name), bytesMax, objectsMax })
}

interface QuotaLimits {
  readonly bytesMax: number
  readonly objectsMax: number
}

/** Refuses the commit if it exceeds a quota. */
export function checkQuotas(tx: Transaction, { cluster, buckets }: Before): void {
  check('the cluster', cluster, tx.counters, tx.cluster())
  for (const { name, before, after } of buckets) check(`bucket ${name}`, before, after, after)
}

/** Bytes that the commit could still add; the largest integer when nothing bounds them. */
export function bytesLeft(tx: Transaction, { buckets }: Before): number {
  const left = (bytesMax: number, bytes: number): number =>
    bytesMax === 0 ? Number.MAX_SAFE_INTEGER : Math.max(0, bytesMax - bytes)
  return Math.min(
    left(tx.cluster().bytesMax, tx.counters.bytes),
    ...buckets.map(({ after }) => left(after.bytesMax, after.bytes)),
  )
}

function check(what: string, before: Usage, after: Usage, { bytesMax, objectsMax }: QuotaLimits): void {
  if (bytesMax > 0 && after.bytes > bytesMax && after.bytes > before.bytes) {
    refuse(
      'QUOTA_EXCEEDED',
      `${what} would hold ${after.bytes} bytes, its quota is ${bytesMax}: remove objects or raise the quota`,
    )
  }
  if (objectsMax > 0 && after.objects > objectsMax && after.objects > before.objects) {
    refuse(
      'QUOTA_EXCEEDED',
      `${what} would hold ${after.objects} objects, its quota is ${objectsMax}: remove objects or raise the quota`,
    )
  }
}
