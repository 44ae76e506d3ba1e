/** Tells a writer the schemes of its buckets, so that it can cut its chunks to fit, or encode them itself. */

import { bucketErasureRecord, erasureKeys } from '../../../core/meta/stripes/schema.ts'
import { stripeCuts } from '../../../core/object/stripe-cuts.ts'
import { codedWritesVersion } from '../../../model/erasure/scheme.ts'
import { volumesBucket } from '../../../model/names.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { HandlerDeps } from '../deps.ts'

/** The small layers of a volume are soon merged, so they are neither cut nor encoded. */
export function stripeWidths(
  { machine }: HandlerDeps,
  { operations }: holdfast.v1.CheckCommitRequest,
): Pick<holdfast.v1.CheckCommitReply.$Properties, 'stripeWidths' | 'stripeParities'> {
  const version = machine.cluster()?.version ?? 0
  if (version < stripeCuts.version) return {}
  const { points } = machine
  const policies = operations.map(({ put }) => {
    const bucket = put && put.bucket !== volumesBucket ? points.bucket(put.bucket) : undefined
    return bucket && points.records.get(erasureKeys.bucket(bucket.number), bucketErasureRecord)?.policy[0]
  })
  return {
    stripeWidths: policies.map((policy) => policy?.k ?? 0),
    stripeParities:
      version < codedWritesVersion ? [] : policies.map((policy) => (policy?.afterMs === 0 ? policy.m : 0)),
  }
}
