/**
 * Overwrites and deletes objects of two buckets with 4+2 on the full disks, and reads them while a machine is away. The
 * writer encodes those of one. The policy of the other has a delay, so the converter has work without a fault too.
 */

import { isStoreError } from '../../../src/main/index.ts'
import { hasWrittenStripe } from '../../../src/sim/claims/written.ts'
import { ModelledBucket, putWays } from '../bucket.ts'
import type { Context, Feature } from '../types.ts'

const MiB = 2 ** 20
const keys = Array.from({ length: 8 }, (_, at) => String(at))

export function stripes(context: Context): Feature {
  const { cluster, tally, random } = context
  if (!cluster.shape.stripes) return { required: {} }
  const buckets = [
    { bucket: new ModelledBucket(context, 'coded', 100), afterMs: 0 },
    { bucket: new ModelledBucket(context, 'converted', 100), afterMs: 1000 },
  ]

  async function countKind(bucket: ModelledBucket, key: string): Promise<void> {
    const found = await cluster.store.stat(bucket.name, key).catch((error: unknown) => {
      if (!isStoreError(error) || error.code !== 'NOT_FOUND') throw error
    })
    if (found?.chunks.some(({ stripe }) => stripe !== undefined) !== true) return
    tally.count(hasWrittenStripe(found) ? 'written stripes replaced' : 'converted stripes replaced')
  }

  async function replace(): Promise<void> {
    const { bucket } = buckets[random.below(buckets.length)]!
    const key = keys[random.below(keys.length)]!
    await context.pace()
    await cluster.attempt(`stat ${key}`, () => countKind(bucket, key))
    await bucket.get(key)
    if (random.chance(0.2)) await bucket.delete(key)
    await bucket.put(key, random.next(), MiB + random.below(2 * MiB), putWays[random.below(putWays.length)])
  }

  return {
    required: { 'written stripes replaced': [3, 2], 'converted stripes replaced': [3, 2] },
    prepare: async () => {
      for (const { bucket, afterMs } of buckets) {
        await bucket.create()
        await cluster.store.erasure.set(bucket.name, '4+2', { afterMs })
      }
    },
    loops: [{ pauseMs: 500, step: replace }],
    check: async (store) => {
      for (const { bucket } of buckets) await bucket.check(store, keys)
    },
  }
}
