/** "Did you mean" suggestions for bucket names. They are computed in the handler, never in `apply`. */

import { StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import type { MetaQueries } from '../../state/queries.ts'

/** Maximum number of buckets compared, to keep the hint cheap. */
const comparedMax = 1_000
/** Maximum edit distance of a suggestion. */
const changesMax = 2

/** The first buckets by name. The reserved bucket sorts before "0", the lowest start of a user's bucket. */
export function userBuckets(queries: MetaQueries, limit: number): ReturnType<MetaQueries['buckets']> {
  return queries.buckets('0', limit)
}

/** The NOT_FOUND of a bucket. It keeps the name, so that the hint can be chosen again for a restricted caller. */
export class MissingBucket extends StoreError {
  readonly bucket: string

  constructor(bucket: string, suggestion: string | undefined) {
    const hint =
      suggestion === undefined ? 'create it with "mb", or list buckets with "ls"' : `did you mean ${quote(suggestion)}?`
    super('NOT_FOUND', `bucket ${quote(bucket)} does not exist: ${hint}`, {
      details: suggestion === undefined ? { reason: 'no-bucket' } : { reason: 'no-bucket', suggestion },
    })
    this.bucket = bucket
  }
}

/** The NOT_FOUND of a bucket, with the closest visible name in its message and details when there is one. */
export async function bucketNotFound(
  queries: MetaQueries,
  name: string,
  isVisible: (bucket: string) => boolean = () => true,
): Promise<StoreError> {
  const buckets = await userBuckets(queries, comparedMax)
  let best: string | undefined
  let bestChanges = changesMax + 1
  for (const bucket of buckets) {
    const changes = editDistance(name, bucket.name)
    if (changes >= bestChanges || !isVisible(bucket.name)) continue
    best = bucket.name
    bestChanges = changes
  }
  return new MissingBucket(name, best)
}

/**
 * The Levenshtein distance, or more than `changesMax` if it exceeds that. Computes only a band of the matrix, because
 * any client can trigger a thousand comparisons.
 */
export function editDistance(a: string, b: string): number {
  const tooMany = changesMax + 1
  if (Math.abs(a.length - b.length) > changesMax) return tooMany
  let above = Array.from({ length: b.length + 2 }, (_, i) => i)
  let row = [...above]
  for (let i = 1; i <= a.length; i++) {
    const first = Math.max(1, i - changesMax)
    const last = Math.min(b.length, i + changesMax)
    row[first - 1] = first === 1 ? i : tooMany
    for (let j = first; j <= last; j++) {
      const replaced = (above[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1)
      row[j] = Math.min(replaced, (above[j] ?? 0) + 1, (row[j - 1] ?? 0) + 1)
    }
    row[last + 1] = tooMany
    ;[above, row] = [row, above]
  }
  return Math.min(above[b.length] ?? 0, tooMany)
}
