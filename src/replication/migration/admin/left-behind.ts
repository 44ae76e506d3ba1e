/** Finds the buckets that `start --all` has not taken: it failed for them, or they were created later. */

import type { Job } from '../../../model/replication/jobs.ts'
import { sourceName, specOf } from '../job.ts'
import { type Operator, routeOf } from './operator.ts'
import { sourceBuckets } from './start.ts'

export interface LeftBehind {
  readonly source: string
  /** A bucket here has its name, so an earlier `finish` may have covered it. */
  readonly existsHere: boolean
}

/** `jobs` are all migrations. It needs their keys, so it must run before they are finished. */
export async function leftBehind(operator: Operator, jobs: readonly Job[]): Promise<LeftBehind[]> {
  const byOrigin = new Map(jobs.filter((job) => specOf(job).isOfAll).map((job) => [specOf(job).source.origin, job]))
  if (byOrigin.size === 0) return []
  const here = new Set((await operator.store.buckets.list({ signal: operator.signal })).map(({ name }) => name))
  const covered = new Set(jobs.map(({ target }) => target))
  const found: LeftBehind[] = []
  for (const job of byOrigin.values()) {
    const route = await routeOf(operator, job)
    for (const bucket of await sourceBuckets(operator, route)) {
      const source = sourceName({ ...route.source, bucket })
      if (!covered.has(source)) found.push({ source, existsHere: here.has(bucket) })
    }
  }
  return found
}
