/** Reads of change feeds in the applied state. */

import { type FeedBacklog, feedBacklog, type FeedPage, type FeedQuery, readFeed } from '../../core/meta/feed/read.ts'
import { feedKeys } from '../../core/meta/feed/schema.ts'
import { type TrimWork, trimWork } from '../../core/meta/feed/trim.ts'
import type { RecordReader } from '../../core/meta/objects/versions.ts'
import type { Kv } from '../../ports/kv.ts'

/** See core/meta/feed for each of them. */
export interface FeedPoints {
  /** What follows a cursor, in constant time. Throws a StoreError without a feed, or if the cursor cannot continue. */
  feedBacklog(bucket: string, after: string): FeedBacklog
  feedPage(query: FeedQuery): FeedPage
  feedTrimWork(bucketNumber: number): TrimWork | undefined
}

export function createFeedPoints(state: RecordReader): FeedPoints {
  return {
    feedBacklog: (bucket, after) => feedBacklog(state, bucket, after),
    feedPage: (query) => readFeed(state, query),
    feedTrimWork: (bucketNumber) => trimWork(state, bucketNumber),
  }
}

/** The numbers of the buckets that have a feed, or the rest of one. */
export async function bucketsWithFeed(reader: Pick<Kv, 'iterate'>): Promise<number[]> {
  const numbers: number[] = []
  for await (const { key } of reader.iterate(feedKeys.heads())) numbers.push(feedKeys.bucketOf(key))
  return numbers
}
