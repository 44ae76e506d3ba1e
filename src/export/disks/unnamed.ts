/**
 * Counts the chunks on the disks that a change after the loaded state may have committed. Only an id that was not yet leased,
 * or one of an open lease, can be committed (docs/RULES.md, rule 1). So deleted data never counts, and the scan is short.
 */

import { decode } from '../../base/schema.ts'
import { recordsOf } from '../../core/meta/history/read.ts'
import { mayBeCommitted } from '../../core/meta/replicas/spent-ids.ts'
import { keyParts, keys, prefixEnd } from '../../core/meta/schema/keys.ts'
import { clusterRecord, leaseRecord, rawChunkRecord } from '../../core/meta/schema/records.ts'
import { readApplied } from '../../core/meta/view.ts'
import { chunkIdsEnd } from '../../model/ids.ts'
import type { Kv } from '../../ports/kv.ts'
import { noUnnamed, type Unnamed } from '../coverage.ts'
import type { Catalog } from './catalog.ts'

/**
 * What is known of the changes after the state. `none`: the server stopped there in good order. `last-moment`: it crashed or
 * still runs, and no disk shows a later change. `unknown`: any number may follow. `unwanted`: they are after the wanted time.
 */
export type LaterChanges = 'none' | 'last-moment' | 'unknown' | 'unwanted'

/** A writer takes its ids in order, and commits within this time after the last chunk of a put. */
const commitMs = 10_000

function plus(a: Unnamed, b: Unnamed): Unnamed {
  return { chunks: a.chunks + b.chunks, bytes: a.bytes + b.bytes }
}

export async function countUnnamed(kv: Kv, catalog: Catalog, later: LaterChanges): Promise<Unnamed> {
  if (later === 'unwanted') return noUnnamed
  const records = recordsOf(kv)
  let total = noUnnamed
  for await (const { length } of catalog.stored(
    records.get(keys.cluster(), clusterRecord)?.nextChunk ?? 0,
    chunkIdsEnd,
  ))
    total = plus(total, { chunks: 1, bytes: length })
  // An id that was never leased proves that the cluster went on.
  const known = total.chunks > 0 ? 'unknown' : later
  if (known === 'none') return total
  const settledMs = known === 'unknown' ? Number.NEGATIVE_INFINITY : readApplied(kv).timeMs - commitMs
  for await (const { key, value } of kv.iterate({ gte: keys.lease(0), lt: prefixEnd('l') })) {
    const { open, end } = decode(leaseRecord, value)
    if (!open) continue
    let ofLease = noUnnamed
    for await (const { id, length } of catalog.stored(keyParts.lease(key), end)) {
      const committedMs = records.get(keys.chunk(id), rawChunkRecord)?.committedMs
      if (committedMs === undefined && mayBeCommitted(records, id))
        ofLease = plus(ofLease, { chunks: 1, bytes: length })
      // The lower ids are those of puts that failed. A put that went on has higher ids too.
      else if (committedMs !== undefined && committedMs <= settledMs) ofLease = noUnnamed
    }
    total = plus(total, ofLease)
  }
  return total
}
