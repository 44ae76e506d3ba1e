/** Leaves multipart uploads unfinished, as a client that dies does. The cluster must abort each by itself. */

import { contentOf } from '../../../src/drills/content.ts'
import type { Context, Feature } from '../types.ts'
import { Turnover } from '../watch.ts'

const bucket = 'unfinished'
const openMax = 10

export function uploads({ cluster, tally, random }: Context): Feature {
  const open = new Turnover()

  async function abandon(): Promise<void> {
    const { entries } = await cluster.store.uploads.list(bucket)
    tally.count('idle uploads aborted', open.next(entries.map(({ uploadId }) => uploadId)).removed)
    if (entries.length >= openMax) return
    const upload = await cluster.store.uploads.create(bucket, String(random.next()))
    await cluster.store.uploads.putPart(upload, 1, contentOf(random.next(), 100_000))
  }

  return {
    required: { 'idle uploads aborted': [1, 2] },
    prepare: () => cluster.store.buckets.create(bucket),
    loops: [{ pauseMs: 2000, step: () => cluster.attempt('abandon an upload', abandon) }],
  }
}
