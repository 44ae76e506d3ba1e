/** A bucket's erasure coding policy, and the totals of its stripes. */

import { savedBytesOf } from '../../erasure/parity-layout.ts'
import { restartConversion } from '../conversion/queue.ts'
import { totalLeft } from '../refuse.ts'
import type { Transaction } from '../view.ts'
import {
  type BucketErasureRecord,
  bucketErasureRecord,
  erasureKeys,
  type ErasurePolicy,
  type StripeRecord,
} from './schema.ts'
import { stripeChanged } from '../summaries/build.ts'

const unused: BucketErasureRecord = {
  name: '',
  policy: [],
  stripes: 0,
  codedBytes: 0,
  savedBytes: 0,
  unsealingBytes: 0,
  schemes: [],
}

export function getBucketErasure(tx: Transaction, bucket: number): BucketErasureRecord {
  return tx.get(erasureKeys.bucket(bucket), bucketErasureRecord) ?? unused
}

function store(tx: Transaction, bucket: number, record: BucketErasureRecord): void {
  if (record.policy.length === 0 && record.stripes === 0) tx.del(erasureKeys.bucket(bucket))
  else tx.put(erasureKeys.bucket(bucket), bucketErasureRecord, record)
}

/** Writes nothing for a bucket that has no policy and gets none, so older cluster versions keep their digest. */
export function putPolicy(tx: Transaction, bucket: number, name: string, policy: readonly ErasurePolicy[]): void {
  const before = getBucketErasure(tx, bucket)
  if (policy.length === 0 && before.policy.length === 0) return
  store(tx, bucket, { ...before, name, policy })
  restartConversion(tx, bucket, policy.length > 0)
  tx.effect({ kind: 'erasure', bucket })
}

/** Adds a stripe to its bucket's totals, or subtracts it. Call it after the stripe's record has changed. */
export function countStripe(tx: Transaction, stripe: StripeRecord, sign: 1 | -1): void {
  const before = getBucketErasure(tx, stripe.bucket)
  const add = (total: number, amount: number): number => totalLeft(tx, total + sign * amount, 'stripes')
  const bytes = stripe.data.reduce((sum, { length }) => sum + length, 0)
  const [k, m] = [stripe.data.length, stripe.parity.length]
  const counted = (schemes: BucketErasureRecord['schemes'] = []): BucketErasureRecord['schemes'] => {
    const same = schemes.find((scheme) => scheme.k === k && scheme.m === m)
    return [...schemes.filter((scheme) => scheme !== same), { k, m, stripes: add(same?.stripes ?? 0, 1) }]
      .filter(({ stripes }) => stripes > 0)
      .sort((a, b) => b.k - a.k || b.m - a.m)
  }
  const changed = stripe.isUnsealing
    ? { unsealingBytes: add(before.unsealingBytes, bytes) }
    : {
        codedBytes: add(before.codedBytes, bytes),
        savedBytes: add(before.savedBytes, savedBytesOf(stripe.data, m)),
        schemes: counted(before.schemes),
        ...(stripe.byDisk === true && { diskSchemes: counted(before.diskSchemes) }),
      }
  store(tx, stripe.bucket, { ...before, ...changed, stripes: add(before.stripes, 1) })
  stripeChanged(tx, stripe.parity[0] as number)
}
