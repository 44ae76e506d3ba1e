/**
 * Counts the chunks on the disks that a change after the loaded state may have committed. Only an id that was not yet leased,
 * or one of an open lease, can be committed (docs/RULES.md, rule 1). So the scan is short, and neither deleted data counts
 * nor that of a failed put, whose writer gives up its ids.
 */

import { decode } from '../../base/schema.ts'
import { recordsOf } from '../../core/meta/history/read.ts'
import { mayBeCommitted } from '../../core/meta/replicas/spent-ids.ts'
import { keyParts, keys, prefixEnd } from '../../core/meta/schema/keys.ts'
import { clusterRecord, leaseRecord } from '../../core/meta/schema/records.ts'
import { chunkIdsEnd } from '../../model/ids.ts'
import type { Kv } from '../../ports/kv.ts'
import { noUnnamed, type Unnamed } from '../coverage.ts'
import type { Catalog } from './catalog.ts'

/**
 * What is known of the changes after the state. `none`: the server stopped there in good order, and no disk shows a later
 * change. `unwanted`: they are after the wanted time.
 */
export type LaterChanges = 'none' | 'possible' | 'unwanted'

export async function countUnnamed(kv: Kv, catalog: Catalog, later: LaterChanges): Promise<Unnamed> {
  if (later === 'unwanted') return noUnnamed
  const records = recordsOf(kv)
  const total = { chunks: 0, bytes: 0 }
  const count = (length: number): void => {
    total.chunks++
    total.bytes += length
  }
  const leasedEnd = records.get(keys.cluster(), clusterRecord)?.nextChunk ?? 0
  for await (const { length } of catalog.stored(leasedEnd, chunkIdsEnd)) count(length)
  // An id that was never leased proves that the cluster went on, whatever the journal says.
  if (later === 'none' && total.chunks === 0) return total
  for await (const { key, value } of kv.iterate({ gte: keys.lease(0), lt: prefixEnd('l') })) {
    const { open, end } = decode(leaseRecord, value)
    if (!open) continue
    for await (const { id, length } of catalog.stored(keyParts.lease(key), end)) {
      if (kv.getSync(keys.chunk(id)) === undefined && mayBeCommitted(records, id)) count(length)
    }
  }
  return total
}
