/** Finds a version next to the place of an import, because `apply` cannot scan a long history (core/meta/replica/place.ts). */

import { concatBytes, utf8 } from '../../base/bytes.ts'
import { sequenceOf } from '../../core/meta/objects/versions.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { checkBucketName, checkKey } from '../../model/names.ts'
import { safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { MetaQueries } from '../state/queries.ts'
import { factsOfVersion, type LeaderFacts } from './requests.ts'

type Queries = Pick<MetaQueries, 'bucket' | 'history' | 'historyHead'>

/** The newest entry of the key's history whose sequence is at most `sequence`. */
async function entryUpTo(queries: Queries, bucket: number, key: string, sequence: number) {
  const prefix = concatBytes([utf8(key), Uint8Array.of(0)])
  const from = keys.history(bucket, key, sequence).subarray(keys.historyStart(bucket).length)
  return (await queries.history(bucket, prefix, from, 1))[0]?.record
}

/** The next older entry or, if there is none, the oldest. 0 if the import belongs on top of the history. */
export async function findNear(queries: Queries, bucket: number, key: string, sequence: number): Promise<number> {
  const newest = (await queries.historyHead(bucket, key))?.newest ?? 0
  if (sequence >= newest) return 0
  const older = await entryUpTo(queries, bucket, key, sequence)
  if (older !== undefined) return sequenceOf(older.object)
  // Scans run only from newer to older, so this bisects: no entry is at or below `low`, and `high` is one.
  let [low, high] = [sequence, newest]
  // A migration imports a key's versions downwards, so the oldest entry is usually just above.
  for (let reach = 1024; high - low > 1; reach *= 16) {
    const middle = low + Math.min(reach, Math.floor((high - low) / 2))
    const entry = await entryUpTo(queries, bucket, key, middle)
    if (entry === undefined) low = middle
    else if (entry.older === 0) return sequenceOf(entry.object)
    else high = entry.older
  }
  return high
}

/** Adds the leader's facts to the import. The near version is only a hint, so it may come from a stale state. */
export async function withNearVersion(
  queries: Queries & Pick<MetaQueries, 'cluster'>,
  { bucket, key }: { readonly bucket: string; readonly key: string },
  imported: holdfast.v1.VersionImport,
): Promise<void> {
  checkBucketName(bucket)
  checkKey(key)
  const sequence = safeCounter(imported.sequence, 'sequence')
  Object.assign(imported, factsOfVersion((await queries.cluster())?.version ?? 0))
  const record = await queries.bucket(bucket)
  if (record === undefined) return
  Object.assign(imported, { near: await findNear(queries, record.number, key, sequence) } satisfies LeaderFacts)
}
