/** Tells a writer how many data members the stripes of its buckets have, so that it can cut its chunks to fit. */

import { bucketErasureRecord, erasureKeys } from '../../core/meta/stripes/schema.ts'
import { stripeCuts } from '../../core/object/stripe-cuts.ts'
import { volumesBucket } from '../../model/names.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { HandlerDeps } from './deps.ts'

/** The small layers of a volume are soon merged, so they are not cut. */
export function stripeWidths({ machine }: HandlerDeps, { operations }: holdfast.v1.CheckCommitRequest): number[] {
  if ((machine.cluster()?.version ?? 0) < stripeCuts.version) return []
  const { points } = machine
  return operations.map(({ put }) => {
    const bucket = put && put.bucket !== volumesBucket ? points.bucket(put.bucket) : undefined
    return (bucket && points.records.get(erasureKeys.bucket(bucket.number), bucketErasureRecord)?.policy[0]?.k) ?? 0
  })
}
