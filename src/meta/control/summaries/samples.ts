/** Stands in for the chunks of a count, or finds some of them. */

import { isReferenced } from '../../../core/meta/replicas/chunks.ts'
import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import { currentDisks, useOf } from '../../../core/meta/summaries/placements.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { MetaQueries } from '../../state/queries.ts'
import type { ChunkFacts } from '../repair/chunk-facts.ts'
import { discardedOf } from '../repair/discarded.ts'
import type { ChunkCount } from './read.ts'

export function replicasOn(disks: readonly DiskNumber[]): ReplicaRecord[] {
  return disks.map((disk) => ({ disk, generation: 0, state: 'current' }))
}

export function kindOfCount({ use, copies, disks }: Pick<ChunkCount, 'use' | 'copies' | 'disks'>): string {
  return `${use} ${copies} ${disks.join()}`
}

/** The kind of the count that includes a chunk with these facts. */
export function countedKindOf(facts: Omit<ChunkFacts, 'stripe'> & { readonly stripe?: unknown }): string {
  return kindOfCount({ use: useOf(facts), copies: facts.wanted, disks: currentDisks(facts) })
}

export interface Sample {
  readonly used: readonly ChunkId[]
  /** The chunks of deleted objects. They are counted until their references are dropped. */
  readonly discarded: number
}

/** Looks for the chunks of a count among the first `limit` entries of its id range on one of its disks. */
export async function sampleOf(queries: MetaQueries, count: ChunkCount, limit: number): Promise<Sample> {
  const kind = kindOfCount(count)
  const [disk] = count.disks
  const page = disk === undefined ? [] : await queries.diskChunks(disk, count.first, limit, count.last + 1)
  const ids = page.flatMap(({ chunk, record }) =>
    countedKindOf({ ...record, wanted: record.copies }) === kind ? chunk : [],
  )
  // No manifest names a parity chunk, so it would seem discarded.
  if (count.use === 'member') return { used: ids, discarded: 0 }
  const records = await queries.chunks(ids)
  const entries = ids
    .map((chunk, i) => ({ chunk, record: records[i] }))
    .filter(({ record }) => record && isReferenced(record))
  const discarded = await discardedOf(queries, entries)
  return { used: entries.flatMap(({ chunk }) => (discarded.has(chunk) ? [] : chunk)), discarded: discarded.size }
}
