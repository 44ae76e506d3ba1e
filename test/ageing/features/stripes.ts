/** Overwrites and deletes objects while they are converted to 4+2 on the full disks, and reads them while a machine is away. */

import { isStoreError } from '../../../src/main/index.ts'
import { ModelledBucket } from '../bucket.ts'
import type { Context, Feature } from '../types.ts'

const MiB = 2 ** 20
const keys = Array.from({ length: 16 }, (_, at) => String(at))

export function stripes(context: Context): Feature {
  const { cluster, tally, random } = context
  if (!cluster.shape.stripes) return { required: {} }
  const bucket = new ModelledBucket(context, 'coded', 100)

  async function isCoded(key: string): Promise<boolean> {
    const found = await cluster.store.stat(bucket.name, key).catch((error: unknown) => {
      if (!isStoreError(error) || error.code !== 'NOT_FOUND') throw error
    })
    return found?.chunks.some(({ stripe }) => stripe !== undefined) ?? false
  }

  async function replace(): Promise<void> {
    const key = keys[random.below(keys.length)]!
    await context.pace()
    if (await cluster.attempt(`stat ${key}`, () => isCoded(key))) tally.count('coded objects replaced')
    await bucket.get(key)
    if (random.chance(0.2)) await bucket.delete(key)
    await bucket.put(key, random.next(), MiB + random.below(2 * MiB))
  }

  return {
    required: { 'coded objects replaced': [3, 5] },
    prepare: async () => {
      await bucket.create()
      await cluster.store.erasure.set(bucket.name, '4+2', { afterMs: 0 })
    },
    loops: [{ pauseMs: 500, step: replace }],
    check: (store) => bucket.check(store, keys),
  }
}
