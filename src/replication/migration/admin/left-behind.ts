/** Finds the buckets that `start --all` has not taken: it failed for them, or they were created later. */

import { isStoreError } from '../../../model/errors.ts'
import type { Job } from '../../../model/replication/jobs.ts'
import { sourceName, specOf } from '../job.ts'
import { compareListings } from '../pass/compare.ts'
import { type Operator, type Route, routeOf, withSource } from './operator.ts'
import { recognized } from './restore.ts'
import { sourceBuckets } from './start.ts'

export interface LeftBehind {
  readonly source: string
  /** A bucket here has its name, so an earlier `finish` may have covered it. */
  readonly existsHere: boolean
  /** That bucket has every version that the source lists. */
  readonly hasArrived: boolean
}

/** A name proves nothing: the bucket's migration may have been refused or cancelled. It stops at the first difference. */
async function hasAllVersions(operator: Operator, given: Route): Promise<boolean> {
  const { store, env, signal } = operator
  try {
    return await withSource(operator, await recognized(operator, given), async (open) => {
      const entries = open({ hasDirectoryOrder: true }).entries()
      const sides = {
        entries,
        destination: { store, bucket: given.bucket },
        cursor: undefined,
        clock: env.clock,
        signal,
      }
      for await (const { kind } of compareListings(sides)) if (kind === 'missing') return false
      return true
    })
  } catch (error) {
    // A bucket that cannot be compared is reported, and must not stop the others.
    if (!isStoreError(error) || signal.aborted) throw error
    return false
  }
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
      if (covered.has(source)) continue
      const existsHere = here.has(bucket)
      const other = { ...route, source: { ...route.source, bucket, restore: undefined }, bucket }
      found.push({ source, existsHere, hasArrived: existsHere && (await hasAllVersions(operator, other)) })
    }
  }
  return found
}
