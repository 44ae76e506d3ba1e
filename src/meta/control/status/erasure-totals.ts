/** The saving of erasure coding over all buckets, for the status and the metrics. */

import type { BucketErasureRecord } from '../../../core/meta/stripes/schema.ts'
import type { holdfast } from '../../../wire/messages.ts'

type ErasureTotals = Required<
  Pick<holdfast.v1.ErasureTotals, 'buckets' | 'codedBytes' | 'savedBytes' | 'returningBytes'>
>

/** All stripes of a bucket without a policy return to replicas. */
export function erasureTotals(records: readonly BucketErasureRecord[]): ErasureTotals {
  const totals = { buckets: 0, codedBytes: 0, savedBytes: 0, returningBytes: 0 }
  for (const { policy, codedBytes, savedBytes, unsealingBytes } of records) {
    totals.buckets += policy.length
    totals[policy.length > 0 ? 'codedBytes' : 'returningBytes'] += codedBytes
    totals.savedBytes += savedBytes
    totals.returningBytes += unsealingBytes
  }
  return totals
}
