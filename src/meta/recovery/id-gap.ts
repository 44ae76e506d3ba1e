/**
 * A recovered or restored state may be older than what disks and clients have seen (docs/RULES.md, rule 2). So chunk
 * ids, disk numbers and object versions (Raft indexes) skip past all that the lost metadata can have allocated.
 *
 * The gap grows with the new, random cluster incarnation, so two recoveries from the same state use different numbers.
 * They get the same incarnation with a chance of 1 in 65,536, and their versions overlap within 10^9 entries with a
 * chance of 1 in 3,000. The gap is written into the first member's state offline. Other members copy that state.
 */

import { decode, encode, uint } from '../../base/schema.ts'
import { openLeadership, recordsOf } from '../../core/meta/history/read.ts'
import { historyKeys } from '../../core/meta/history/schema.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { appliedRecord, clusterRecord } from '../../core/meta/schema/records.ts'
import { readApplied } from '../../core/meta/view.ts'
import { StoreError } from '../../model/errors.ts'
import { chunkIdsEnd, leaseSpan } from '../../model/ids.ts'
import type { Kv, KvOperation } from '../../ports/kv.ts'

/** How many ids of each kind to skip. */
export interface IdGap {
  readonly leases: number
  readonly disks: number
  /** A round decimal number, because users see indexes as object versions. */
  readonly entries: number
}

/** Every gap of indexes is a multiple of this. */
export const indexGapUnit = 100_000_000

/** Minimum gap for a survivor, which may have been cut off for seconds or for weeks. */
export const recoveryIdGap: IdGap = { leases: 2 ** 20, disks: 128, entries: 10_000_000_000 }
/** Minimum gap for a backup, which may be older still, and may predate a recovery and its gap. */
export const restoreIdGap: IdGap = { leases: 2 ** 24, disks: 1024, entries: 100_000_000_000 }

/**
 * The gap for a cluster incarnation that is `incarnations` higher. All 2^21 incarnations (model/fence.ts) together skip
 * 2^48 chunk ids, 2^17 disk numbers and 2.1 * 10^14 indexes. A recovery scans every disk number (core/meta/cluster.ts),
 * and indexes must stay below 2^48 (core/raft/replication/progress.ts).
 */
export function idGapFor(least: IdGap, incarnations: number): IdGap {
  return {
    leases: least.leases + incarnations * 2 ** 11,
    disks: least.disks + Math.floor(incarnations / 16),
    entries: least.entries + incarnations * indexGapUnit,
  }
}

/** Without the cluster record, a new cluster would be initialized over the old data and reuse all its ids. */
export function clusterLost(): StoreError {
  const text = 'the state has lost the cluster record, which tracks allocated ids: use another survivor or a backup'
  return new StoreError('CONDITION_FAILED', `recover the metadata: ${text}`)
}

/** Durably applies the gap to the state in `kv`, and sets `clusterId` if given. Resolves to the new applied index. */
export async function applyIdGap(kv: Kv, gap: IdGap, clusterId?: string): Promise<number> {
  const applied = readApplied(kv)
  const index = applied.index + gap.entries
  const writes: KvOperation[] = [
    { type: 'put', key: keys.applied(), value: encode(appliedRecord, { ...applied, index }) },
  ]
  // The skipped indexes are those of the lost entries, so the history must not contain them.
  const leadership = openLeadership(recordsOf(kv))
  if (leadership !== undefined)
    writes.push({ type: 'put', key: historyKeys.end(leadership), value: encode(uint, applied.index) })
  const stored = kv.getSync(keys.cluster())
  if (stored === undefined) throw clusterLost()
  const cluster = decode(clusterRecord, stored)
  const ahead = {
    ...cluster,
    clusterId: clusterId ?? cluster.clusterId,
    nextChunk: Math.min(cluster.nextChunk + gap.leases * leaseSpan, chunkIdsEnd),
    nextDisk: cluster.nextDisk + gap.disks,
  }
  writes.push({ type: 'put', key: keys.cluster(), value: encode(clusterRecord, ahead) })
  await kv.batch(writes, { sync: true })
  // No entry of the Raft log can repeat this write.
  await kv.flush()
  return index
}
