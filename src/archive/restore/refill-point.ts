/** Refills all chunks of a restored cluster, and names the objects that stay incomplete. */

import { Backoff } from '../../base/backoff.ts'
import type { AffectedObjects } from '../../model/archive/points.ts'
import { asStoreError } from '../../model/errors.ts'
import type { Store } from '../../sdk/api/types.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { OnWork } from '../../server/restore/progress.ts'
import { affectedObjects } from '../image/affected.ts'
import { refillLost, type RefillResult } from '../refill/refill.ts'
import type { Archive, ArchiveEnv, Point } from '../types.ts'

interface PointRefill {
  readonly store: Pick<Store, 'chunks'>
  readonly archive: Archive
  readonly point: Point
  /** All points, oldest first. Another one may hold a chunk whose pack is damaged. */
  readonly points: readonly Point[]
  readonly onWork?: OnWork | undefined
  readonly onRetry?: ((cause: string) => void) | undefined
  readonly signal: AbortSignal
}

export interface MissingData {
  readonly chunks: number
  readonly cause: string
  /** Those of the first 1,000 chunks. */
  readonly objects: AffectedObjects
}

const attemptsMax = 4

/** A restore can take days, so it outlasts any number of failures while it makes progress. */
async function refillAll(env: Pick<ArchiveEnv, 'clock' | 'log'>, options: PointRefill): Promise<RefillResult> {
  const { point, onWork, onRetry, signal } = options
  const points = [point, ...options.points.filter(({ id }) => id !== point.id).toReversed()]
  const backoff = new Backoff({ firstMs: 1000, maxMs: 30_000 })
  let [failures, doneBytes] = [0, 0]
  const onProgress: OnWork = (count) => {
    if (count.done > doneBytes) [failures, doneBytes] = [0, count.done]
    onWork?.(count)
  }
  for (;;) {
    try {
      return await refillLost(env, { ...options, points, scans: true, onProgress })
    } catch (error) {
      const { retryable, message } = asStoreError(error, 'refill the chunks')
      if (signal.aborted || !retryable || ++failures === attemptsMax) throw error
      onRetry?.(message)
      await sleep(env.clock, backoff.next(1), signal)
    }
  }
}

/** Resolves to undefined if nothing is missing. A repeated call continues, and tries the missing chunks again. */
export async function refillPoint(
  env: Pick<ArchiveEnv, 'clock' | 'log'>,
  options: PointRefill,
): Promise<MissingData | undefined> {
  const { unsupplied, unsuppliedIds, firstError } = await refillAll(env, options)
  if (firstError === undefined) return undefined
  const objects = await affectedObjects(options.archive.table(options.point.records), unsuppliedIds)
  return { chunks: unsupplied, cause: firstError.message, objects }
}
