/**
 * A chunk does not record its objects. So a user whom any Deny keeps from reading some object reads no chunk of an
 * object by id. Chunks that were put by id are not affected.
 */

import { arnPrefix } from '../../core/auth/request.ts'
import { onKey, type Rights } from '../access/rights.ts'
import type { MetaQueries } from '../state/queries.ts'

const pageBuckets = 1000
const action = 's3:GetObjectVersion'
const effect = { needsNoAllow: true, isPrefix: true }

/** A connection gets new rights at least once a second, so it scans the buckets about that often. */
const answers = new WeakMap<Rights, Promise<boolean>>()

export function mayReadObjectChunks(rights: Rights, queries: Pick<MetaQueries, 'buckets'>): Promise<boolean> {
  const answer = answers.get(rights) ?? hasNoReadDeny(rights, queries)
  answers.set(rights, answer)
  return answer
}

async function hasNoReadDeny(rights: Rights, queries: Pick<MetaQueries, 'buckets'>): Promise<boolean> {
  if (!rights.allows({ action, resource: arnPrefix, effect })) return false
  for (let from = ''; ;) {
    const page = await queries.buckets(from, pageBuckets)
    if (!page.every(({ name }) => rights.allows({ ...onKey(action, name, ''), effect }))) return false
    if (page.length < pageBuckets) return true
    from = `${page.at(-1)?.name}\0`
  }
}
