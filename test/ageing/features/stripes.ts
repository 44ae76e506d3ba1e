/**
 * Overwrites and deletes objects of a bucket with 4+2 on the full disks, and reads them while a machine is away. Their
 * writer encodes most of them. The converter gets the small parts, and what was put during a fault.
 */

import { isStoreError } from '../../../src/main/index.ts'
import { hasWrittenStripe } from '../../../src/sim/claims/written.ts'
import { ModelledBucket, putWays } from '../bucket.ts'
import type { Context, Feature } from '../types.ts'

const MiB = 2 ** 20
const keys = Array.from({ length: 16 }, (_, at) => String(at))

export function stripes(context: Context): Feature {
  const { cluster, tally, random } = context
  if (!cluster.shape.stripes) return { required: {} }
  const bucket = new ModelledBucket(context, 'coded', 100)

  async function countKind(key: string): Promise<void> {
    const found = await cluster.store.stat(bucket.name, key).catch((error: unknown) => {
      if (!isStoreError(error) || error.code !== 'NOT_FOUND') throw error
    })
    if (found?.chunks.some(({ stripe }) => stripe !== undefined) !== true) return
    tally.count(hasWrittenStripe(found) ? 'written stripes replaced' : 'converted stripes replaced')
  }

  async function replace(): Promise<void> {
    const key = keys[random.below(keys.length)]!
    await context.pace()
    await cluster.attempt(`stat ${key}`, () => countKind(key))
    await bucket.get(key)
    if (random.chance(0.2)) await bucket.delete(key)
    await bucket.put(key, random.next(), MiB + random.below(2 * MiB), putWays[random.below(putWays.length)])
  }

  return {
    required: { 'written stripes replaced': [3, 3], 'converted stripes replaced': [1, 0.5] },
    prepare: async () => {
      await bucket.create()
      await cluster.store.erasure.set(bucket.name, '4+2', { afterMs: 0 })
    },
    loops: [{ pauseMs: 500, step: replace }],
    check: (store) => bucket.check(store, keys),
  }
}
