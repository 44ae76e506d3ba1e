/** Overwrites and deletes small objects with much metadata. They fill several tables and levels of the metadata's store. */

import { ModelledBucket } from '../bucket.ts'
import type { Context, Feature, Loop } from '../types.ts'

const clients = 16
const metadataBytes = 8000
const bytesMax = 4000

export function objects(context: Context): Feature {
  const bucket = new ModelledBucket(context, 'objects', metadataBytes)
  const keysPerClient = context.cluster.shape.sizes.keys / clients
  const keysOf = (prefix: string): string[] => Array.from({ length: keysPerClient }, (_, at) => `${prefix}${at}`)
  const prefixes = Array.from({ length: clients }, (_, at) => `client-${at}/`)
  const client = (prefix: string): Loop => {
    const random = context.random.fork(prefix)
    const step = async (): Promise<void> => {
      await context.pace()
      const [key, dice] = [`${prefix}${random.below(keysPerClient)}`, random.below(200)]
      if (dice < 130) await bucket.put(key, random.next(), 1 + random.below(bytesMax))
      else if (dice < 150) await bucket.delete(key)
      else if (dice < 199) await bucket.get(key)
      else await bucket.list(prefix)
    }
    return { pauseMs: 0, step }
  }
  return {
    required: { overwrites: [500, 200], deletes: [50, 30], gets: [200, 80], listings: [3, 1] },
    prepare: async () => {
      await bucket.create()
      // With these large records kept, the state would grow as fast as the Raft log, and no member would need a snapshot.
      await context.cluster.store.admin.undo.set({ bucket: 'objects', periodMs: 0 })
    },
    loops: prefixes.map(client),
    check: (store) => bucket.check(store, prefixes.flatMap(keysOf)),
  }
}
