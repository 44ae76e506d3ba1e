/**
 * The leap of a state that may be older than what disks and clients have seen (docs/RULES.md, rule 2): chunk ids, disk numbers and
 * versions, which are the indexes of entries, go on beyond all that the lost metadata can have given out after it.
 *
 * How far depends on the new incarnation of the cluster, which is drawn at random: of two lives that begin with the same state, because
 * the first was lost too, each has numbers of its own. The chance that they are the same incarnation, and begin with the same numbers, is
 * 1 in 65,536; that one comes to versions of the other within 10^9 entries, 1 in 3,000. A higher incarnation has higher numbers.
 *
 * It is written into the state offline, and decided by no entry: the state is the first member's, and the others copy it.
 */

import { decode, encode } from '../../base/schema.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { appliedRecord, clusterRecord } from '../../core/meta/schema/records.ts'
import { readApplied } from '../../core/meta/view.ts'
import { StoreError } from '../../model/errors.ts'
import { chunkIdsEnd, leaseSpan } from '../../model/ids.ts'
import type { Kv, KvOperation } from '../../ports/kv.ts'

/** What is left out, because it may have been given out after a state. */
export interface Leap {
  readonly leases: number
  readonly disks: number
  /** A version is the index of its entry, so it shows: decimal, to stay readable. */
  readonly entries: number
}

/** The least for a survivor. It lacks what came after it was cut off: seconds, or weeks. */
export const recoveryLeap: Leap = { leases: 2 ** 20, disks: 128, entries: 10_000_000_000 }
/** The least for a backup, which may be older than that, and from before a recovery: what was given out after it is left out, too. */
export const restoreLeap: Leap = { leases: 2 ** 24, disks: 1024, entries: 100_000_000_000 }

/**
 * The leap to an incarnation that is `incarnations` higher. There are 2^21 (model/fence.ts), and they end before the numbers do: all
 * together leap over 2^48 chunk ids, 2^17 disk numbers, at every one of which a recovery looks (core/meta/cluster.ts), and 2.1 * 10^14
 * indexes, which stay below 2^48 (core/raft/replication/progress.ts).
 */
export function leapOver(least: Leap, incarnations: number): Leap {
  return {
    leases: least.leases + incarnations * 2 ** 11,
    disks: least.disks + Math.floor(incarnations / 16),
    entries: least.entries + incarnations * 100_000_000,
  }
}

/** Without that record a cluster would be founded anew over the old one's data, and give out all its numbers again. */
export function clusterLost(): StoreError {
  const text =
    'the state has lost the record of the cluster, by which numbers are given out: use another survivor or a backup'
  return new StoreError('CONDITION_FAILED', `recover the metadata: ${text}`)
}

/** Takes the state in `kv` ahead, to a cluster of the id `clusterId` if it is given; on disk when it resolves, to the index that the state is at. */
export async function leapAhead(kv: Kv, leap: Leap, clusterId?: string): Promise<number> {
  const applied = readApplied(kv)
  const index = applied.index + leap.entries
  const writes: KvOperation[] = [
    { type: 'put', key: keys.applied(), value: encode(appliedRecord, { ...applied, index }) },
  ]
  const stored = kv.getSync(keys.cluster())
  if (stored === undefined) throw clusterLost()
  const cluster = decode(clusterRecord, stored)
  const ahead = {
    ...cluster,
    clusterId: clusterId ?? cluster.clusterId,
    nextChunk: Math.min(cluster.nextChunk + leap.leases * leaseSpan, chunkIdsEnd),
    nextDisk: cluster.nextDisk + leap.disks,
  }
  writes.push({ type: 'put', key: keys.cluster(), value: encode(clusterRecord, ahead) })
  await kv.batch(writes, { sync: true })
  return index
}
